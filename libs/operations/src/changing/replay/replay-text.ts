import { handlersChannel, queuedEmailHandler, scheduleDestination } from '../../../../queue/src';
import type { ListedHandler } from '../../reading/processes/handler-list';
import type { EventRange } from './event-range';
import type { Replay, ReplayPreview, ReplaySkips } from './replay';
import type { StaleCount, Staleness } from './stale-events';

/** When the oldest and the newest stored event of some types were recorded. Both are null if there are none. */
export interface StoredPeriod {
  readonly oldest: Date | null;
  readonly newest: Date | null;
}

/** Formats a number of events, such as `1 event` or `at least 5,000 events`. */
export const eventsText = (count: number, capped = false): string =>
  `${capped ? 'at least ' : ''}${count.toLocaleString('en-GB')} ${count === 1 ? 'event' : 'events'}`;

/** The warning that a replay by subject can miss old events. */
export const subjectLimitWarning =
  'A subject finds only the events that its story still shows, because clean-up deletes it with their last delivery.';

/**
 * Says which period the stored events of these types cover. The sentence has no full stop, because it ends an error
 * message.
 */
export function describeStoredPeriod(types: readonly string[], storedPeriod: StoredPeriod | undefined): string {
  const typedEvents = `events of type ${types.join(' or ')}`;
  if (!storedPeriod) return `The handler takes ${typedEvents}`;
  if (!storedPeriod.oldest || !storedPeriod.newest) return `No ${typedEvents} are stored`;
  return `The stored ${typedEvents} reach from ${storedPeriod.oldest.toISOString()} to ${storedPeriod.newest.toISOString()}`;
}

/** Returns the reason why a handler can't be replayed, or undefined if it can. */
export function whyNoReplay({ name, destinations, otherDestinations, latestOnly }: ListedHandler): string | undefined {
  if (otherDestinations.includes(scheduleDestination(name))) {
    return `it runs on a schedule. Use "npx nest-deliveries run-now ${name}" instead`;
  }
  if (Object.keys(destinations).length === 0) return 'it handles messages of the inbox, which are not kept as events';
  return latestOnly ? 'it has latestOnly, so an old event could replace a newer one' : undefined;
}

/** Returns a replay's warnings about repeated work, missing events, and a handler that no process runs. */
export function replayWarnings(
  { name, channel, isRun }: ListedHandler,
  { from, subject, again }: EventRange,
  storedPeriod: StoredPeriod | undefined,
): string[] {
  const repeatedEmails =
    name === queuedEmailHandler
      ? 'Queued emails that were already sent are skipped, because they were deleted.'
      : 'Emails that were already sent are sent again.';
  const repeats =
    channel === handlersChannel
      ? 'Events that the handler already got run again under new delivery ids, so its writes and emails are repeated, also if it is transactional.'
      : repeatedEmails;
  const oldest = storedPeriod?.oldest;
  return [
    again && repeats,
    from && oldest && from < oldest && `The stored events of this handler reach back only to ${oldest.toISOString()}.`,
    subject !== null && subjectLimitWarning,
    !isRun && `No live process reports that it runs "${name}". The events wait until one does.`,
  ].filter((warning) => typeof warning === 'string');
}

/** Returns the warnings of a replay's preview about events that would run too late or out of order. */
export function staleWarnings(
  { application }: ListedHandler,
  { again }: EventRange,
  { overdue, overtaken }: Staleness,
): string[] {
  const warning = (stale: StaleCount | undefined, problem: string): string[] => {
    if (!stale || stale.count === 0) return [];
    const events = eventsText(stale.count);
    if (stale.lacks === 'time') return [`Events may be ${problem} There were too many events to count these.`];
    if (stale.lacks === 'code') {
      return [
        `Up to ${events} may be ${problem} The exact number needs the handler's code, so preview the replay in "${application}".`,
      ];
    }
    return [`${events} ${stale.count === 1 ? 'is' : 'are'} ${problem}`];
  };
  // A replay leaves out unfinished deliveries even with `again`, and new events can overtake it.
  const repeat = `first let its pending and failed deliveries succeed. Then replay ${again ? '' : 'with "again", '}up to now and for all subjects`;
  return [
    ...warning(
      overdue,
      "overdue by the handler's delay or notBefore, and would run at once. If that is too late, " +
        `${overdue?.areOldest ? 'start the period later, or ' : ''}let the handler return skipped(…) for a time long past.`,
    ),
    ...warning(
      overtaken,
      'older than one with the same ordering key that the handler already got, and could undo its work. Let the handler read the current ' +
        `state. Or, if its work is safe to repeat, ${repeat}. Each key ends with its newest event, unless it gets a new one during the replay.`,
    ),
  ];
}

/** The wording of each reason why a replay skips events. It follows a number of events. */
const skipReasonTexts: Readonly<Record<keyof ReplaySkips, string>> = {
  handled: 'that the handler already got',
  unknown: 'that the handler may already have got',
  unfinished: 'whose delivery is pending or has failed',
  purged: 'whose data was purged',
};

/** Lists the events that a replay skips, as a sentence with a leading space. Empty if it skips none. */
function skipsText(skipped: ReplaySkips): string {
  const parts = (Object.keys(skipReasonTexts) as (keyof ReplaySkips)[])
    .filter((reason) => skipped[reason] > 0)
    .map((reason) => `${eventsText(skipped[reason])} ${skipReasonTexts[reason]}`);
  return parts.length === 0 ? '' : ` Left out: ${parts.join('; ')}.`;
}

/** Summarises a replay's preview: how many events the handler would get, and how many are skipped. */
export const previewText = ({ count, capped, skipped }: ReplayPreview): string =>
  `The handler would get ${eventsText(count, capped)}.${skipsText(skipped)}`;

/** Describes the progress of a replay for an operator. */
export function replayText({ handler, status, queued, expected, capped, skipped, stalled, stoppedBy }: Replay): string {
  if (status === 'done') return `Queued ${eventsText(queued)} for ${handler}.${skipsText(skipped)}`;
  const progress = `${queued.toLocaleString('en-GB')} of ${eventsText(Math.max(queued, expected), capped)}`;
  if (status === 'stopped') return `The replay for ${handler} was stopped by ${stoppedBy}, with ${progress} queued.`;
  const stall =
    " It waits for the handler: check that it runs, and isn't paused, failing or blocked by a failed delivery.";
  return `Replaying for ${handler}: ${progress} queued.${stalled ? stall : ''}`;
}
