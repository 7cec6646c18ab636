import {
  type Attempt,
  type Delivery,
  failed,
  type Handling,
  type Outcome,
  postponed,
  retry,
  skipped,
} from '../../../deliveries/src';
import type { BuiltInHandler } from '../../../handlers/src';
import { DeliveriesLogger } from '../../../options/src';
import { keepPlaceOf, placeInQueue, queuedEmailHandler } from '../../../queue/src';
import { SealBrokenError } from '../../../utils/src';
import { asQueuedEmail, LazyEmail } from '../channel/email-sender';
import { SendSlots } from '../channel/send-slots';
import { SharedSlots } from '../channel/shared-slots';
import type { MailerOptions } from '../transport';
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

/** How many large emails a process has in memory at most. Their bytes usually limit them first. */
const maxLoadedLargeEmails = 8;

type Send = (mail: MailerOptions) => Promise<Outcome>;

/** The built-in email handler, which returns the emails that `EmailQueue` has stored. */
class QueuedEmails {
  private readonly logger = new DeliveriesLogger('Email');
  /** A large email waits here before it is read, because it takes several times its size in memory until it is sent. */
  private readonly largeEmailSlots = new SendSlots(new SharedSlots(maxLoadedLargeEmails));

  constructor(private readonly store: EmailStore) {}

  /** Returns the delivery's email, which is read when it can be sent. */
  load(_payload: QueuedEmailPayload, { delivery }: Handling): LazyEmail {
    return new LazyEmail((attempt, send) => this.readAndSend(delivery, attempt, send));
  }

  /** Reads and sends an email. A missing key causes a retry, because a deployment can add it. */
  private async readAndSend(delivery: Delivery, attempt: Attempt, send: Send): Promise<Outcome> {
    const sendIfStored = async (mail: MailerOptions | undefined): Promise<Outcome> => {
      if (mail) return send(asQueuedEmail(mail));
      // A skip counts as a success, so it must not hide an email that was lost.
      return (await this.store.hasOtherDelivery(delivery)) ? skipped('email_deleted') : failed('email_missing');
    };
    try {
      const { mail, largeBytes } = await this.store.readIfSmall(delivery, attempt);
      if (largeBytes === undefined) return await sendIfStored(mail);
      return await this.inSlot(attempt, largeBytes, async () => sendIfStored(await this.store.read(delivery.eventId)));
    } catch (error) {
      if (!(error instanceof SealBrokenError)) throw error;
      const { code, advice } = keyProblems[error.reason];
      this.logger.error(`Delivery ${delivery.id}: its queued email ${advice}. The email is retried (${code}).`);
      return retry(code);
    }
  }

  /** Runs `work` in a slot for a large email. Postpones the email if too little of its attempt would be left. */
  private async inSlot(attempt: Attempt, bytes: number, work: () => Promise<Outcome>): Promise<Outcome> {
    const slots = this.largeEmailSlots;
    const postpone = (): Outcome => {
      const delayMs = slots.nextPostponeDelayMs(bytes);
      return delayMs === undefined ? keepPlaceOf(attempt) : postponed(delayMs);
    };
    const acquired = await slots.acquire(placeInQueue(attempt), bytes, attempt.remaining() / 2);
    if (!acquired) return postpone();
    try {
      if (acquired === 'waited' && attempt.remaining() < 2 * slots.slowestSendMs) return postpone();
      const startedAt = performance.now();
      const outcome = await work();
      if (outcome.type === 'succeeded') slots.recordDuration(performance.now() - startedAt);
      return outcome;
    } finally {
      slots.release(bytes);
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
  subject: ({ about }: QueuedEmailPayload) => about,
  options: {
    name: queuedEmailHandler,
    ...(module !== undefined && { module }),
    tenant: ({ group }: QueuedEmailPayload) => group,
    recipient: ({ toHash }: QueuedEmailPayload) => (toHash === null ? null : recipientOf(toHash)),
  },
});
