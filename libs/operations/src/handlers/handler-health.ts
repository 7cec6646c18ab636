import { isHold } from '../../../queue/src';
import { tickSkipped } from '../situation/rules/ticks';
import type { Severity, Situation } from '../situation/situation';
import type { HandlerView } from './handler';

export type HandlerFacts = Omit<HandlerView, 'severity' | 'label'>;

const severitiesWorstFirst: readonly Severity[] = ['critical', 'warning', 'note', 'ok'];

/** What the first line reports about a handler, and the critical problems of its whole channel. The worst comes first. */
export const problemsOfHandler = ({ channel, name }: HandlerFacts, situation: Situation): Situation[] =>
  [situation, ...situation.further].filter(
    (finding) =>
      finding.channel === channel &&
      (finding.handler ? finding.handler === name : finding.severity === 'critical' && finding.kind !== 'sender_fails'),
  );

/**
 * Follows the first line, so that the two can't disagree. What that doesn't report yet, such as a first retry, is a
 * note.
 */
export function withHealth(handler: HandlerFacts, situation: Situation): HandlerView {
  const problems = problemsOfHandler(handler, situation);
  const { failed, retrying, due, pauses } = handler;
  const isNotable = failed + retrying + pauses.length > 0 || (due > 0 && lacksWorker(handler));
  const severity = problems[0]?.severity ?? (isNotable ? 'note' : 'ok');
  return { ...handler, severity, label: healthLabel(handler, problems) };
}

const lacksWorker = ({ application, hasWorker, running }: HandlerFacts): boolean =>
  application !== null && !hasWorker && running === 0;

function healthLabel(handler: HandlerFacts, problems: readonly Situation[]): string {
  const { pauses, failed, retrying, running, due, lastHour } = handler;
  const stopped = problems.find(({ kind }) => kind === 'not_sending');
  const warning = problems.find(({ severity }) => severity !== 'note');
  if (pauses.some(({ reason }) => !isHold(reason))) return 'Paused';
  if (stopped?.error === 'crashed') return 'Crashes';
  if (stopped ?? lacksWorker(handler)) return 'No worker';
  if (failed > 0) return 'Gave up';
  if (retrying > 0) return warning ? 'Failing' : 'Retrying';
  if (warning?.error === tickSkipped) return 'Skipped';
  if (warning) return warning.harm === 'late' ? 'Late' : warning.kind === 'behind' ? 'Behind' : 'Warning';
  if (pauses.length > 0) return 'On hold';
  if (running > 0) return 'Running';
  if (due > 0) return 'Waiting';
  if (handler.schedule?.off) return 'Off';
  return lastHour.some(({ succeeded }) => succeeded > 0) ? 'Healthy' : 'Idle';
}

/**
 * The rest goes by name, which programs may rely on. Handlers are remembered after their code is removed, so those come
 * last.
 */
export const troubleFirst = (a: HandlerView, b: HandlerView): number =>
  severityRank(a) - severityRank(b) || a.name.localeCompare(b.name, 'en') || b.channel.localeCompare(a.channel, 'en');

const severityRank = (handler: HandlerView): number =>
  handler.severity === 'ok' && lacksWorker(handler) ? severitiesWorstFirst.length : severitiesWorstFirst.indexOf(handler.severity);

const isIdle = ({ severity, running, due, lastHour }: HandlerView): boolean =>
  severity === 'ok' && running + due === 0 && lastHour.every(({ succeeded, failed }) => succeeded + failed === 0);

/** The order for pages. It moves the idle handlers of a sorted list behind the active ones, which keep their order. */
export const activeFirst = (handlers: readonly HandlerView[]): HandlerView[] =>
  handlers.toSorted((a, b) => severityRank(a) - severityRank(b) || Number(isIdle(a)) - Number(isIdle(b)));
