import { errorInWords, maxCountedDeliveries } from '../../../../../monitoring/src';
import { hourMs, minuteMs, secondMs } from '../../../../../utils/src';
import type { Backlog, Situation } from '../situation';

/** A sentence in parts. Times are separate, because only the reader's browser knows the time zone. */
export type Line = readonly (string | Date)[];

/** A function that words a situation as a headline and details. The separator between them defaults to a full stop. */
export type Phrasing = (situation: Situation) => readonly [headline: Line, details: Line, separator?: ':' | undefined];

/** Formats a number of pending deliveries, and adds "or more" if there were too many to count them all. */
export const pendingText = (value: number): string =>
  `${formatNumber(value)}${value >= maxCountedDeliveries ? ' or more' : ''}`;
export const formatNumber = (value: number): string => value.toLocaleString('en-US');
/** Formats a number with the singular or plural of its noun, such as `2 runs`. */
export const countText = (value: number, one: string, several: string): string =>
  `${formatNumber(value)} ${value === 1 ? one : several}`;
/** Returns a text such as `1 delivery` or `1,200 deliveries`. */
export const deliveriesText = (value: number): string => countText(value, 'delivery', 'deliveries');
/** Returns a text such as `1 delivery waits` or `3 deliveries wait`. */
export const waitingText = (value: number): string =>
  `${pendingText(value)} ${value === 1 ? 'delivery waits' : 'deliveries wait'}`;
/** Joins the distinct names into an English list, such as `a, b, and c`. */
export const listText = (names: readonly string[]): string => new Intl.ListFormat('en').format(new Set(names));
/** Joins the sentences that are not empty. */
export const joinSentences = (...sentences: (string | false | null)[]): string => sentences.filter(Boolean).join(' ');
/** Returns a text such as ` by alice`, which is empty without an actor. */
export const byActor = (actor: string | null): string => (actor === null ? '' : ` by ${actor}`);
/** Returns the name of the receiver, handler or channel that a situation is about. */
export const subjectName = ({ receiver, handler, channel }: Situation): string =>
  receiver?.lane ? receiver.name : (handler ?? receiver?.name ?? channel!);

/** Returns the number of receivers of a situation whose kind is about several of them. */
export const receiverCount = ({ receivers }: Situation): number => receivers!.count;

/** Returns how many of the tried receivers fail, such as `7 of 9`, for the kind `most_fail`. */
export const receiverShareText = (situation: Situation): string =>
  `${formatNumber(receiverCount(situation))} of ${formatNumber(situation.receivers!.of)}`;

/** Returns when a problem began, for the kinds of situations that always have a `since`. */
export const startTime = ({ since }: Situation): Date => since!;

/** Returns the start and the end of an outage that is over, with a word between them. */
export const periodText = (situation: Situation, conjunction: string): Line => [
  startTime(situation),
  conjunction,
  situation.until!,
];

/** Returns a text such as ` with 503` or `, mostly with 503`, which is empty without an error. */
export function withError({ error, sameError }: Situation): string {
  if (error === null) return '';
  return `${sameError ? '' : ', mostly'} with ${errorInWords(error)}`;
}

/** Says how many deliveries are stuck, wait or have failed. It calls them safe only if none expires within an hour. */
export function deliveryStatusText({
  kind,
  waiting,
  failed,
  stuck = 0,
  blocked = 0,
  firstExpiryAt,
  isSafe,
}: Situation): Line {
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
  return [
    `${isSafe ? `${countText(waiting, 'delivery is', 'deliveries are')} safe and waiting` : waitingText(waiting)}${lost}`,
  ];
}

/** Ends a sentence by saying that everything else is fine, or how many more problems there are. */
export function otherProblemsText({ isOnly, further, handler }: Situation): Line {
  if (isOnly) return [`; ${handler ? 'everything' : 'everyone'} else is fine.`];
  const problems = further.filter(({ severity }) => severity !== 'note').length;
  return [problems === 0 ? '.' : `. ${countText(problems, 'more problem', 'more problems')}.`];
}

/** Returns a clause that says when a backlog will be gone or how fast it grows, which is empty if that is unknown. */
function backlogTrendText(backlog: Backlog | null, verb: string): Line {
  if (!backlog || backlog.perMinute === null) return [];
  if (backlog.goneAt) return [`, the last ${verb} at about `, backlog.goneAt];
  return [
    backlog.perMinute === 0
      ? ', and the number does not fall'
      : `, ${formatNumber(backlog.perMinute)} more every minute`,
  ];
}

/** Formats a measured duration, rounded to a fitting unit, such as `1.5 s` or `12 min`. */
export function formatDuration(ms: number): string {
  if (ms < secondMs) return `${ms} ms`;
  if (ms < minuteMs) return `${Math.round(ms / (secondMs / 10)) / 10} s`;
  if (ms < hourMs) return `${Math.round(ms / minuteMs)} min`;
  return `${Math.round(ms / (hourMs / 10)) / 10} h`;
}

/**
 * Words a situation in which a channel, receiver or handler is behind or late.
 *
 * @param subject the subject with its verb, such as "email is"
 * @param verb what the last delivery does, such as "goes out"
 * @param unit what one attempt is called, such as "run"
 */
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

/**
 * Words a situation in which a channel, receiver or handler is paused.
 *
 * @param subject the subject with its verb, such as "email has"
 */
export const phrasePaused = (
  { since, until, pausedBy, problem, waiting }: Situation,
  subject: string,
): ReturnType<Phrasing> => [
  [`${subject} been paused since `, since!, byActor(pausedBy), ...(until ? [', until ', until] : [])],
  [`${problem ? `${problem} ` : ''}${waitingText(waiting)}.`],
];

/**
 * Returns the file and line where the error was thrown, such as `, at crm.ts:12`. Without a frame of the application,
 * the place is only the handler's method, which says nothing new, so the text is empty.
 */
export function atPlace({ place }: Situation): string {
  const line = /([^\\/(]+:\d+)\)?$/.exec(place ?? '')?.[1];
  return line ? `, at ${line}` : '';
}
