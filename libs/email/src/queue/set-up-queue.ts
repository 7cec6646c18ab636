import type { BuiltInHandler } from '../../../handlers/src';
import { addressSubject, type QueuedEmailAccess, type QueueSeam } from '../../../queue/src';
import type { Transport } from '../transport';
import type { EmailKeys } from './email-keys';
import type { EmailQueueSettings } from './email-queue';
import { EmailStore } from './email-store';
import { firstAddress } from './first-address';
import { createQueuedEmailHandler } from './queued-email-handler';

/** The options of `EmailModule` that concern queued emails. */
interface QueueOptions {
  readonly encryptionKeys: EmailKeys | undefined;
  readonly attachmentLimit: number;
  readonly allowAddressLists: boolean | undefined;
}

/** The parts that serve queued emails. */
interface QueueParts {
  /** For `EmailQueue`, which stores them. */
  readonly settings: EmailQueueSettings;
  /** For the workers, which send them. */
  readonly handler: BuiltInHandler;
  /** For operators and the testing kit, which read them. */
  readonly access: QueuedEmailAccess;
}

/**
 * Creates the parts that serve queued emails.
 *
 * @param module the name of the `DeliveriesModule`
 * @returns undefined without the option `encryptionKeys`
 */
export function setUpQueue(
  { encryptionKeys: keys, attachmentLimit, allowAddressLists }: QueueOptions,
  transport: Transport | undefined,
  seam: QueueSeam,
  module: string | undefined,
): QueueParts | undefined {
  if (!keys) return undefined;
  const store = new EmailStore(seam, keys);
  const access: QueuedEmailAccess = {
    subjectsOf(text) {
      const address = text.includes('@') ? firstAddress(text) : undefined;
      return address === undefined ? [] : keys.digestsOf(address).map(addressSubject);
    },
    defaultSender: transport?.defaultSender,
    readRecipients: (eventId) => store.readRecipients(eventId),
    readAll: () => store.readAll(),
  };
  return {
    access,
    handler: createQueuedEmailHandler(store, module),
    settings: {
      keys,
      store,
      allowsAddressLists: allowAddressLists === true,
      limitsFor: (mail) => ({
        attachmentBytes: attachmentLimit,
        mayReadFiles: transport?.mayReadFiles(mail) ?? !mail['disableFileAccess'],
      }),
    },
  };
}
