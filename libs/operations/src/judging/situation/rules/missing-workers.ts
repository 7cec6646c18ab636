import { missingHandlerAdvice } from '../../../../../monitoring/src';
import { handlersChannel, type Mismatch, preparedOf } from '../../../../../queue/src';
import { minuteMs } from '../../../../../utils/src';
import type { Facts, RunnerFacts, WaitingWork } from '../facts/facts';
import type { NonEmpty } from '../lists';
import { ageMs, type Finding, isPaused } from './finding';
import { groupByHandler, handlerFields, type HandlerWork, workFields } from './handler-work';

// Findings from what the processes report about themselves.

/** Returns the advice for due deliveries that no worker claims. */
export const stoppedWorkersAdvice = (isForHandlers: boolean): string =>
  `Check that the processes are running, and that one of them ${isForHandlers ? 'runs handlers (options run, workers and handlers.byName)' : 'sends this channel (options run and workers)'}.`;

/** Warns about processes that disagree: a renamed handler, missed events, or two environments on the same tables. */
export const mismatchFindings = (facts: Facts): Finding[] =>
  facts.mismatches
    .filter((entry) => entry.kind !== 'missing_handler' && !isUnattendedRename(entry, facts))
    .map(({ kind, channel = null, handler = null, successors, since, problem, action }) => ({
      kind: 'obstacle',
      severity: 'warning',
      harm: 'at_risk',
      channel,
      handler,
      since,
      error: kind,
      problem: `${mismatchHeadline(kind, handler, successors)}.\n${problem}`,
      advice: action,
      actions: [],
    }));

/** Whether deliveries wait for the old name of a renamed handler. Their critical finding then mentions the rename. */
const isUnattendedRename = ({ kind, handler }: Mismatch, facts: Facts): boolean =>
  kind === 'renamed_handler' && unattendedFindings(facts).some(({ title }) => title === handler);

/** Returns the headline for a disagreement between processes. */
function mismatchHeadline(kind: Mismatch['kind'], handler: string | null, successors: readonly string[] = []): string {
  if (kind === 'renamed_handler') return `${handler} seems renamed to ${successors.join(' or ')}`;
  return kind === 'missed_events' ? `${handler} misses events` : 'Two environments share these tables';
}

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
    return missing.map(({ destination, since, waiting, action }) => ({
      ...common,
      title: destination!,
      since,
      waiting: waiting!,
      error: 'missing_handler',
      advice: action,
      messages: { ...common.messages, destination: destination! },
    }));
  }
  if (missing.length === 0 && !works.some((entry) => looksAbandoned(entry, facts))) return [];
  const lane = facts.channels.find((entry) => entry.channel === channel)?.limits?.lanes?.get(handler);
  // With `concurrency: 0`, the attempts of this process's other handlers silence the alert for a channel without
  // workers.
  const runsHere = lane !== undefined && !lane.declared?.isOff;
  const rename = facts.mismatches.find((entry) => entry.kind === 'renamed_handler' && isAboutHandler(entry));
  const cause = rename ? `${mismatchHeadline(rename.kind, 'It', rename.successors)}. ` : '';
  const isMissing = missing.length > 0 || runner?.state === 'replaced' || (channel === handlersChannel && !runsHere);
  return [
    {
      ...common,
      ...handlerFields(works),
      title: handler,
      error: isMissing ? 'missing_handler' : null,
      advice: cause + runnerAdvice(runner, missing[0]),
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

/**
 * Returns advice that fits what became of a handler's last worker. It suggests cancelling only if the handler may be
 * gone.
 */
function runnerAdvice(runner: RunnerFacts | undefined, missing: Mismatch | undefined): string {
  if (!runner) return missing?.action ?? stoppedWorkersAdvice(true);
  const { application, host, state } = runner;
  const worker = `Its last worker, ${application} on ${host},`;
  if (state === 'stopped') {
    return `${worker} was shut down. Start it again.`;
  }
  if (state === 'silent') {
    return `${worker} was killed, hangs or has lost the database. Look at its log, and start it again.`;
  }
  if (state === 'drained') return `${worker} has not drained for an hour. Check its schedule.`;
  return `Newer processes of ${application} lack it. ${missing?.action ?? missingHandlerAdvice}`;
}
