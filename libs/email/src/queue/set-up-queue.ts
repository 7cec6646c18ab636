import type { BuiltInHandler } from '../../../handlers/src';
import { addressSubject, type QueueSeam } from '../../../queue/src';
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

/**
 * Creates what `EmailQueue` needs, and lets operators and the testing kit read queued emails.
 *
 * @param module the name of the `DeliveriesModule`
 * @returns undefined without the option `encryptionKeys`
 */
export function setUpQueue(
  { encryptionKeys: keys, attachmentLimit, allowAddressLists }: QueueOptions,
  transport: Transport | undefined,
  seam: QueueSeam,
  module: string | undefined,
): { readonly settings: EmailQueueSettings; readonly handler: BuiltInHandler } | undefined {
  if (!keys) return undefined;
  const store = new EmailStore(seam, keys);
  seam.queuedEmails = {
    subjectsOf(text) {
      const address = text.includes('@') ? firstAddress(text) : undefined;
      return address === undefined ? [] : keys.digestsOf(address).map(addressSubject);
    },
    defaultSender: transport?.defaultSender,
    readRecipients: (eventId) => store.readRecipients(eventId),
    readAll: () => store.readAll(),
  };
  return {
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
