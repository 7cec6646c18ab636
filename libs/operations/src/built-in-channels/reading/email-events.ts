import { parseReactionType, queuedEmailType } from '../../../../queue/src';

/**
 * Returns the words for an event type that `EmailQueue` or `emailSent` records, such as `Queued email`. Returns
 * undefined for any other type.
 *
 * @param label the group or template of a queued email
 */
export function emailEventTitle(type: string | null | undefined, label?: string): string | undefined {
  if (type === queuedEmailType) return label ? `Queued email (${label})` : 'Queued email';
  const reaction = parseReactionType(type ?? '');
  if (reaction?.type === queuedEmailType) {
    return reaction.trigger === 'emailSent' ? 'Sending of a queued email' : 'Failure of a queued email';
  }
  return reaction?.trigger === 'emailSent' ? `Sending of the email ${reaction.handler}` : undefined;
}
