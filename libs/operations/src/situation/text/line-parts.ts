import { errorInWords, mostCounted } from '../../../../monitoring/src';
import type { Backlog, Situation } from '../situation';

/** A sentence. Times are separate, because only the reader's browser knows the time zone. */
export type Line = readonly (string | Date)[];

export type Phrasing = (situation: Situation) => readonly [headline: Line, details: Line, separator?: ':' | undefined];

/** A number of pending deliveries, which are not counted to the end if there are too many. */
export const pendingText = (value: number): string => `${formatNumber(value)}${value >= mostCounted ? ' or more' : ''}`;
export const formatNumber = (value: number): string => value.toLocaleString('en-US');
export const countText = (value: number, one: string, several: string): string =>
  `${formatNumber(value)} ${value === 1 ? one : several}`;
export const deliveriesText = (value: number): string => countText(value, 'delivery', 'deliveries');
export const waitingText = (value: number): string =>
  `${pendingText(value)} ${value === 1 ? 'delivery waits' : 'deliveries wait'}`;
export const byActor = (actor: string | null): string => (actor === null ? '' : ` by ${actor}`);
export const subjectName = ({ receiver, handler, channel }: Situation): string =>
  receiver?.lane ? receiver.name : (handler ?? receiver?.name ?? channel!);

export const withError = ({ error, sameError }: Situation): string =>
  error === null ? '' : `${sameError ? '' : ', mostly'} with ${errorInWords(error)}`;

/** "Safe" is only said if nothing expires within the next hour. */
export function deliveryStatusText({ kind, waiting, failed, stuck = 0, blocked = 0, firstExpiryAt, isSafe }: Situation): Line {
  if (stuck > 0) {
    const others = `, and ${pendingText(blocked)} ${blocked === 1 ? 'waits' : 'wait'} behind ${stuck === 1 ? 'it' : 'them'}`;
    return [
      `${countText(stuck, 'delivery is', 'deliveries are')} stuck${blocked > 0 ? others : ''}`,
      failed > 0 && kind !== 'failed' ? `; ${formatNumber(failed)} failed` : '',
      ...(firstExpiryAt ? ['; the first expires at ', firstExpiryAt] : []),
    ];
  }
  if (waiting === 0) return [`${deliveriesText(failed)} failed`];
  const lost = failed === 0 ? '' : `; ${formatNumber(failed)} failed`;
  if (firstExpiryAt) return [`${waitingText(waiting)}, and the first expires at `, firstExpiryAt, lost];
  return [`${isSafe ? `${countText(waiting, 'delivery is', 'deliveries are')} safe and waiting` : waitingText(waiting)}${lost}`];
}

export function otherProblemsText({ isOnly, further, handler }: Situation): Line {
  if (isOnly) return [`; ${handler ? 'everything' : 'everyone'} else is fine.`];
  const problems = further.filter(({ severity }) => severity !== 'note').length;
  return [problems === 0 ? '.' : `. ${countText(problems, 'more problem', 'more problems')}.`];
}

function backlogTrendText(backlog: Backlog | null, verb: string): Line {
  if (!backlog || backlog.perMinute === null) return [];
  if (backlog.goneAt) return [`, the last ${verb} at about `, backlog.goneAt];
  return [
    backlog.perMinute === 0 ? ', and the number does not fall' : `, ${formatNumber(backlog.perMinute)} more every minute`,
  ];
}

export function formatDuration(ms: number): string {
  if (ms < 1_000) return `${ms} ms`;
  return ms < 60_000
    ? `${Math.round(ms / 100) / 10} s`
    : ms < 3_600_000
      ? `${Math.round(ms / 60_000)} min`
      : `${Math.round(ms / 360_000) / 10} h`;
}

/** @param subject with its verb, such as "email is" */
export function phraseBehind(situation: Situation, subject: string, verb: string, unit: string): ReturnType<Phrasing> {
  const { harm, backlog, waiting, since, averageMs, error } = situation;
  return [
    [`${subject} ${harm === 'late' ? 'late' : 'behind'}`],
    [
      waitingText(waiting),
      ...(since ? [', the first has been due since ', since] : []),
      ...backlogTrendText(backlog, verb),
      averageMs ? `. It takes ${formatDuration(averageMs)} per ${unit}.` : '.',
      error ? ` Last error: ${errorInWords(error)}.` : '',
    ],
    ':',
  ];
}

/** @param subject with its verb, such as "email has" */
export const phrasePaused = ({ since, until, pausedBy, problem, waiting }: Situation, subject: string): ReturnType<Phrasing> => [
  [`${subject} been paused since `, since!, byActor(pausedBy), ...(until ? [', until ', until] : [])],
  [`${problem ? `${problem} ` : ''}${waitingText(waiting)}.`],
];

/**
 * The file and line of a place. Without a frame of the application, the place is only the handler's method, which says
 * nothing new.
 */
export function atPlace({ place }: Situation): string {
  const line = /([^\\/(]+:\d+)\)?$/.exec(place ?? '')?.[1];
  return line ? `, at ${line}` : '';
}
