import { errorInWords, mostCounted } from '../../../../monitoring/src';
import type { Backlog, Situation } from '../situation';

/** A sentence. Times are separate, because only the reader's browser knows the time zone. */
export type Line = readonly (string | Date)[];

export type Say = (situation: Situation) => readonly [headline: Line, details: Line, separator?: ':' | undefined];

/** A number of pending deliveries, which are not counted to the end if there are too many. */
export const pendingText = (value: number): string => `${number(value)}${value >= mostCounted ? ' or more' : ''}`;
export const number = (value: number): string => value.toLocaleString('en-US');
export const count = (value: number, one: string, several: string): string =>
  `${number(value)} ${value === 1 ? one : several}`;
export const deliveries = (value: number): string => count(value, 'delivery', 'deliveries');
export const waits = (value: number): string =>
  `${pendingText(value)} ${value === 1 ? 'delivery waits' : 'deliveries wait'}`;
export const by = (actor: string | null): string => (actor === null ? '' : ` by ${actor}`);
export const nameOf = ({ receiver, handler, channel }: Situation): string =>
  receiver?.lane ? receiver.name : (handler ?? receiver?.name ?? channel!);

export const withError = ({ error, sameError }: Situation): string =>
  error === null ? '' : `${sameError ? '' : ', mostly'} with ${errorInWords(error)}`;

/** "Safe" is only said if nothing expires within the next hour. */
export function fate({ kind, waiting, failed, stuck = 0, blocked = 0, firstExpiryAt, isSafe }: Situation): Line {
  if (stuck > 0) {
    const others = `, and ${pendingText(blocked)} ${blocked === 1 ? 'waits' : 'wait'} behind ${stuck === 1 ? 'it' : 'them'}`;
    return [
      `${count(stuck, 'delivery is', 'deliveries are')} stuck${blocked > 0 ? others : ''}`,
      failed > 0 && kind !== 'failed' ? `; ${number(failed)} failed` : '',
      ...(firstExpiryAt ? ['; the first expires at ', firstExpiryAt] : []),
    ];
  }
  if (waiting === 0) return [`${deliveries(failed)} failed`];
  const lost = failed === 0 ? '' : `; ${number(failed)} failed`;
  if (firstExpiryAt) return [`${waits(waiting)}, and the first expires at `, firstExpiryAt, lost];
  return [`${isSafe ? `${count(waiting, 'delivery is', 'deliveries are')} safe and waiting` : waits(waiting)}${lost}`];
}

export function rest({ isOnly, further, handler }: Situation): Line {
  if (isOnly) return [`; ${handler ? 'everything' : 'everyone'} else is fine.`];
  const problems = further.filter(({ severity }) => severity !== 'note').length;
  return [problems === 0 ? '.' : `. ${count(problems, 'more problem', 'more problems')}.`];
}

function gone(backlog: Backlog | null, verb: string): Line {
  if (!backlog || backlog.perMinute === null) return [];
  if (backlog.goneAt) return [`, the last ${verb} at about `, backlog.goneAt];
  return [
    backlog.perMinute === 0 ? ', and the number does not fall' : `, ${number(backlog.perMinute)} more every minute`,
  ];
}

export function duration(ms: number): string {
  if (ms < 1_000) return `${ms} ms`;
  return ms < 60_000
    ? `${Math.round(ms / 100) / 10} s`
    : ms < 3_600_000
      ? `${Math.round(ms / 60_000)} min`
      : `${Math.round(ms / 360_000) / 10} h`;
}

/** @param subject with its verb, such as "email is" */
export function behind(situation: Situation, subject: string, verb: string, unit: string): ReturnType<Say> {
  const { harm, backlog, waiting, since, averageMs, error } = situation;
  return [
    [`${subject} ${harm === 'late' ? 'late' : 'behind'}`],
    [
      waits(waiting),
      ...(since ? [', the first has been due since ', since] : []),
      ...gone(backlog, verb),
      averageMs ? `. It takes ${duration(averageMs)} per ${unit}.` : '.',
      error ? ` Last error: ${errorInWords(error)}.` : '',
    ],
    ':',
  ];
}

/** @param subject with its verb, such as "email has" */
export const paused = ({ since, until, pausedBy, problem, waiting }: Situation, subject: string): ReturnType<Say> => [
  [`${subject} been paused since `, since!, by(pausedBy), ...(until ? [', until ', until] : [])],
  [`${problem ? `${problem} ` : ''}${waits(waiting)}.`],
];

/**
 * The file and line of a place. Without a frame of the application, the place is only the handler's method, which says
 * nothing new.
 */
export function atPlace({ place }: Situation): string {
  const line = /([^\\/(]+:\d+)\)?$/.exec(place ?? '')?.[1];
  return line ? `, at ${line}` : '';
}
