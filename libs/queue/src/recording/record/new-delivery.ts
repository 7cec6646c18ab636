// Turns what a channel has drafted into the parts of a `RecordPlan`.
import { v7 as uuidv7 } from 'uuid';
import type { DeliveryDraft, DraftQuery } from '../../core/delivery/delivery';
import { currentTraceparent } from '../../core/process/tracing';
import { namesOfDraft, namingOf } from '../story/names';
import { checkDraft } from './check-draft';
import type { EventQuery, NewDelivery } from './plan';

/** A validated draft, with the names by which operators can find its delivery. */
type NamedDraft = Pick<NewDelivery, 'draft' | 'names'>;

/**
 * Validates a channel's draft, and adds the names by which operators can find its delivery.
 *
 * @param title what an error message begins with, instead of the channel's name
 * @throws InvalidDraftError
 */
export function checkAndNameDraft(
  channel: string,
  instance: object | null,
  rawDraft: DeliveryDraft,
  title?: string,
): NamedDraft {
  const draft = checkDraft(channel, rawDraft, title);
  return { draft, names: { ...namesOfDraft(instance, rawDraft), subject: draft.subject } };
}

/** Combines a channel's SQL query for drafts with what its insert needs to know about the channel. */
export const describeQuery = (channel: string, instance: object, query: DraftQuery): Omit<EventQuery, 'eventId'> => ({
  channel,
  query,
  hasAccounts: namingOf(instance).hasAccounts ?? false,
});

/** Creates the delivery for a validated draft, with an id and the current trace context. */
export function newDelivery(eventId: string, { draft, names }: NamedDraft): NewDelivery {
  const id = draft.id ?? uuidv7();
  const recorded: NewDelivery['recorded'] = { id, channel: draft.channel, state: 'deferred' };
  return { id, eventId, draft, names, ordinal: null, traceparent: currentTraceparent(), recorded };
}
