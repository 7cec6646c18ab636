import { Injectable } from '@nestjs/common';
import {
  codeOf,
  eventDestination,
  Queue,
  queuedEmailHandler,
  queuedEmailType,
  type RecipientLists,
} from '../../queue/src';
import { SealBrokenError } from '../../utils/src';
import type { DeliverySummary } from '../../operations/src';

/** The recipients of a queued email, for operators who may see payloads. */
export interface EmailRecipients extends RecipientLists {
  /** A sentence that says why the recipients can't be read. The lists are then empty. */
  readonly problem: string | null;
}

const unreadable = (reason: string): EmailRecipients => ({
  to: [],
  cc: [],
  bcc: [],
  envelope: [],
  problem: `The recipients can’t be shown, because ${reason}.`,
});

/**
 * Decrypts the recipients of a queued email for one request. `DeliveryOperations.show` doesn't include them, because
 * applications log its result and pass it on.
 */
@Injectable()
export class EmailRecipientReader {
  constructor(private readonly queue: Queue) {}

  /** Returns undefined for other deliveries, and for a sent email, which is deleted. It never rejects. */
  async read({ destination, status, eventId }: DeliverySummary): Promise<EmailRecipients | undefined> {
    const isQueuedEmail = destination === eventDestination(queuedEmailHandler, queuedEmailType);
    if (!isQueuedEmail || status === 'succeeded') return undefined;
    const { queuedEmails } = this.queue;
    if (!queuedEmails) return unreadable('this process has no encryptionKeys in EmailModule');
    try {
      const lists = await queuedEmails.readRecipients(eventId);
      return lists ? { ...lists, problem: null } : unreadable('the email isn’t stored');
    } catch (error) {
      if (error instanceof SealBrokenError) return unreadable('encryptionKeys of this process lacks the email’s key');
      return unreadable(`reading the email failed (${codeOf(error)})`);
    }
  }
}
