import { isHold } from '../../../../queue/src';
import { tickSkipped } from '../situation/rules/overdue-ticks';
import { isRelayOutage } from '../../built-in-channels/judging/relay-outages';
import { severitiesWorstFirst, type Situation } from '../situation/situation';
import type { HandlerView } from './handler';

/** A row of the table of handlers, before the situation gives it a severity and a label. */
export type HandlerFacts = Omit<HandlerView, 'severity' | 'label'>;

/**
 * Returns what the first line reports about a handler, worst first. That includes the critical problems of its whole
 * channel, and an outage of the relay that its emails wait for.
 */
export function problemsOfHandler({ channel, name, retrying }: HandlerFacts, situation: Situation): Situation[] {
  const concernsHandler = (finding: Situation): boolean => {
    if (finding.handler) return finding.handler === name;
    if (isRelayOutage(finding)) return retrying > 0;
    return finding.severity === 'critical' && finding.kind !== 'sender_fails';
  };
  return [situation, ...situation.further].filter((finding) => finding.channel === channel && concernsHandler(finding));
}

/**
 * Adds the severity and the label to a handler. They follow the first line, so that the two can't disagree. What the
 * first line doesn't report yet, such as a first retry, is a note.
 */
export function withHealth(handler: HandlerFacts, situation: Situation): HandlerView {
  const problems = problemsOfHandler(handler, situation);
  const { failed, retrying, due, pauses } = handler;
  const isNotable = failed + retrying + pauses.length > 0 || (due > 0 && lacksWorker(handler));
  const severity = problems[0]?.severity ?? (isNotable ? 'note' : 'ok');
  return { ...handler, severity, label: healthLabel(handler, problems) };
}

/** Whether a handler has been reported by a process, but no live process runs it now. */
const lacksWorker = ({ application, hasWorker, running }: HandlerFacts): boolean =>
  application !== null && !hasWorker && running === 0;

/** Whether a warning is about a backlog that remains although the handler succeeds. */
const isCatchingUp = ({ kind, error }: Situation): boolean =>
  kind === 'answers_again' || (kind === 'behind' && error === null);

/** Returns the one or two words that describe a handler's state in the table, such as `Gave up`. */
function healthLabel(handler: HandlerFacts, problems: readonly Situation[]): string {
  const { pauses, failed, retrying, running, due, lastHour } = handler;
  const stopped = problems.find(({ kind }) => kind === 'not_sending');
  const warning = problems.find(({ severity }) => severity !== 'note');
  if (pauses.some(({ reason }) => !isHold(reason))) return 'Paused';
  if (stopped?.error === 'crashed') return 'Crashes';
  if (stopped ?? lacksWorker(handler)) return 'No worker';
  if (retrying > 0 && warning && warning.harm !== 'lost' && !isCatchingUp(warning)) return 'Failing';
  if (failed > 0) return 'Gave up';
  if (retrying > 0 && warning?.kind !== 'behind') return 'Retrying';
  if (warning?.error === tickSkipped) return 'Skipped';
  if (warning?.harm === 'late') return 'Late';
  if (warning) return warning.kind === 'behind' ? 'Behind' : 'Warning';
  if (pauses.length > 0) return 'On hold';
  if (running > 0) return 'Running';
  if (due > 0) return 'Waiting';
  if (handler.schedule?.off) return 'Off';
  return lastHour.some(({ succeeded }) => succeeded > 0) ? 'Healthy' : 'Idle';
}

/**
 * Compares handlers by severity, worst first, and then by name. Handlers are remembered after their code is removed, so
 * healthy ones without a worker come last.
 */
export const troubleFirst = (a: HandlerView, b: HandlerView): number =>
  severityRank(a) - severityRank(b) || a.name.localeCompare(b.name, 'en') || b.channel.localeCompare(a.channel, 'en');

/** Returns the sort position of a handler's severity. A healthy handler without a worker comes after all others. */
const severityRank = (handler: HandlerView): number =>
  handler.severity === 'ok' && lacksWorker(handler)
    ? severitiesWorstFirst.length
    : severitiesWorstFirst.indexOf(handler.severity);

/** Whether a handler is healthy, has nothing to do, and has not run in the last hour. */
const isIdle = ({ severity, running, due, lastHour }: HandlerView): boolean =>
  severity === 'ok' && running + due === 0 && lastHour.every(({ succeeded, failed }) => succeeded + failed === 0);

/** Whether the handler's work is delayed now, as opposed to having been lost earlier. */
const isInTrouble = ({ severity, label }: HandlerView): boolean =>
  severity === 'critical' || (severity === 'warning' && ['Failing', 'Late', 'No worker'].includes(label));

/** Sorts handlers that are in trouble now before others. */
const troubleRank = (handler: HandlerView): number => (isInTrouble(handler) ? 0 : 1);

/** Sorts active handlers before idle ones. */
const idleRank = (handler: HandlerView): number => (isIdle(handler) ? 1 : 0);

/** Reorders a sorted list of handlers for pages: within a severity, those in trouble lead and idle ones come last. */
export const activeFirst = (handlers: readonly HandlerView[]): HandlerView[] =>
  handlers.toSorted(
    (a, b) => severityRank(a) - severityRank(b) || troubleRank(a) - troubleRank(b) || idleRank(a) - idleRank(b),
  );
