import { handlersChannel, type Mismatch, preparedOf } from '../../../../../queue/src';
import { minuteMs } from '../../../../../utils/src';
import type { Facts, RunnerFacts, WaitingWork } from '../facts/facts';
import type { NonEmpty } from '../lists';
import { ageMs, type Finding, isPaused } from './finding';
import { groupByHandler, handlerFields, type HandlerWork, workFields } from './handler-work';

// Findings from what the processes report about themselves.

/** Warns about processes that disagree: a renamed handler, missed events, or two environments on the same tables. */
export const mismatchFindings = (facts: Facts): Finding[] =>
  facts.mismatches
    .filter((entry) => entry.kind !== 'missing_handler' && !isUnattendedRename(entry, facts))
    .map((mismatch) => ({
      kind: 'obstacle',
      severity: 'warning',
      harm: 'at_risk',
      channel: mismatch.channel ?? null,
      handler: mismatch.handler ?? null,
      since: mismatch.since,
      error: mismatch.kind,
      reason: { type: 'mismatch', mismatch },
      actions: [],
    }));

/** Whether deliveries wait for the old name of a renamed handler. Their critical finding then mentions the rename. */
const isUnattendedRename = ({ kind, handler }: Mismatch, facts: Facts): boolean =>
  kind === 'renamed_handler' && unattendedFindings(facts).some(({ title }) => title === handler);

/** Reports each handler whose deliveries wait while no process runs it. */
export const unattendedFindings = (facts: Facts): Finding[] =>
  groupByHandler(facts.waiting).flatMap((works) => explainUnattendedHandler(works, facts));

/** Returns the findings for the waiting work of one handler, if no process runs that work. */
function explainUnattendedHandler(works: NonEmpty<HandlerWork>, facts: Facts): Finding[] {
  const [largest] = works;
  const { handler } = largest;
  const channel = preparedOf(largest.channel);
  if (isPaused(facts, channel, handler)) return [];
  const isAboutHandler = (entry: RunnerFacts | Mismatch): boolean =>
    entry.channel === channel && entry.handler === handler;
  const runner = facts.runners.find(isAboutHandler);
  const missing = facts.mismatches.filter((entry) => entry.kind === 'missing_handler' && isAboutHandler(entry));
  const common = {
    kind: 'not_sending',
    severity: 'critical',
    ...workFields(largest, 'pending'),
    actions: ['see'],
  } as const;
  // The handler runs, but no longer for these events. Its other deliveries must not be selected for a cancellation.
  if (runner?.state === 'live') {
    return missing.map((mismatch) => ({
      ...common,
      title: mismatch.destination!,
      since: mismatch.since,
      waiting: mismatch.waiting!,
      error: 'missing_handler',
      reason: { type: 'unattended', missing: mismatch },
      messages: { ...common.messages, destination: mismatch.destination! },
    }));
  }
  if (missing.length === 0 && !works.some((entry) => looksAbandoned(entry, facts))) return [];
  const lane = facts.channels.find((entry) => entry.channel === channel)?.limits?.lanes?.get(handler);
  // With `concurrency: 0`, the attempts of this process's other handlers silence the alert for a channel without
  // workers.
  const runsHere = lane !== undefined && !lane.declared?.isOff;
  const rename = facts.mismatches.find((entry) => entry.kind === 'renamed_handler' && isAboutHandler(entry));
  const isMissing = missing.length > 0 || runner?.state === 'replaced' || (channel === handlersChannel && !runsHere);
  return [
    {
      ...common,
      ...handlerFields(works),
      title: handler,
      error: isMissing ? 'missing_handler' : null,
      reason: { type: 'unattended', runner, missing: missing[0], rename },
    },
  ];
}

/**
 * Whether work has been due for over a minute without any attempt. A process may be unable to report its handlers, so
 * attempts are a sign of life too.
 */
const looksAbandoned = ({ channel, dueSince, isActive }: WaitingWork, { channels, now }: Facts): boolean =>
  !isActive &&
  ageMs(dueSince, now) > minuteMs &&
  channels.some((entry) => entry.channel === channel && entry.overdue > minuteMs);
