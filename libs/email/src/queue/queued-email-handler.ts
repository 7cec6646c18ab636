import { failed, type Handling, retry, skipped } from 'nest-deliveries';
import { DeliveriesLogger } from '../../../options/src';
import type { BuiltInHandler } from '../../../handlers/src';
import { queuedEmailHandler } from '../../../queue/src';
import { SealBrokenError } from '../../../utils/src';
import { asMailerOptions, type EmailResult } from '../channel/email-sender';
import type { EmailStore } from './email-store';
import { queuedEmailEvent, type QueuedEmailPayload, recipientOf } from './queued-email';

/** The error code and the log's advice for each reason why an email can't be decrypted. */
const keyProblems = {
  unknown_key: {
    code: 'unknown_key',
    advice: 'was encrypted with a key that encryptionKeys lacks. Add that key after the first one',
  },
  not_authentic: {
    code: 'wrong_key',
    advice:
      'cannot be decrypted, because encryptionKeys has another key with the same id, or its row was changed. Restore the original key',
  },
} as const;

/** The built-in email handler, which returns the emails that `EmailQueue` has stored. */
class QueuedEmails {
  private readonly logger = new DeliveriesLogger('Email');

  constructor(private readonly store: EmailStore) {}

  /** Returns the delivery's email. A missing key causes a retry, because a deployment can add it. */
  async load(_payload: QueuedEmailPayload, { delivery }: Handling): Promise<EmailResult> {
    try {
      const mail = await this.store.read(delivery.eventId);
      if (mail) return asMailerOptions(mail);
      // A skip counts as a success, so it must not hide an email that was lost.
      return (await this.store.hasOtherDelivery(delivery)) ? skipped('email_deleted') : failed('email_missing');
    } catch (error) {
      if (!(error instanceof SealBrokenError)) throw error;
      const { code, advice } = keyProblems[error.reason];
      this.logger.error(`Delivery ${delivery.id}: its queued email ${advice}. The email is retried (${code}).`);
      return retry(code);
    }
  }
}

/**
 * Declares the handler `email-queue`.
 *
 * @param module the name of the `DeliveriesModule`
 */
export const createQueuedEmailHandler = (store: EmailStore, module: string | undefined): BuiltInHandler => ({
  instance: new QueuedEmails(store),
  method: 'load',
  event: queuedEmailEvent,
  options: {
    name: queuedEmailHandler,
    ...(module !== undefined && { module }),
    tenant: ({ group }: QueuedEmailPayload) => group,
    recipient: ({ toHash }: QueuedEmailPayload) => (toHash === null ? null : recipientOf(toHash)),
  },
});
