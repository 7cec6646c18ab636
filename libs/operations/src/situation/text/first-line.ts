import { causeOf, type ErrorCause, errorInWords } from '../../../../monitoring/src';
import { handlersChannel } from '../../../../queue/src';
import { handlerPhrasing } from './handler-lines';
import {
  atPlace,
  phraseBehind,
  byActor,
  countText,
  deliveriesText,
  formatDuration,
  deliveryStatusText,
  type Line,
  subjectName,
  formatNumber,
  phrasePaused,
  otherProblemsText,
  type Phrasing,
  waitingText,
  withError,
} from './line-parts';
import type { Situation } from '../situation';

export { type Line, pendingText } from './line-parts';

/** A situation in words. */
export interface Explanation {
  /** What is wrong, without a full stop. */
  readonly headline: Line;
  /** Whole sentences: since when, and whether deliveries are lost. May be empty. */
  readonly details: Line;
}

/** Says what is wrong in a short headline, with details. Each headline is quoted in its runbook in `docs/runbooks.md`. */
export function explain(situation: Situation): Explanation {
  const [headline, details] = phraseWithAdvice(situation);
  return { headline: mergeTexts(headline), details: mergeTexts(details) };
}

/** The headline and the details in one line. */
export function firstLine(situation: Situation): Line {
  const [headline, details, separator = '.'] = phraseWithAdvice(situation);
  return mergeTexts(mergeTexts(details).length === 0 ? [...headline, '.'] : [...headline, `${separator} `, ...details]);
}

/** The same as text, with times in UTC. */
export const plainLine = (line: Line): string =>
  line
    .map((part) => (typeof part === 'string' ? part : `${part.toISOString().slice(0, 16).replace('T', ' ')} UTC`))
    .join('');

/** The advice comes last, for the command line as for the dashboard. */
const phraseWithAdvice: Phrasing = (situation) => {
  const { kind, advice } = situation;
  const phrasing = handlerPhrasing(situation) ?? phrasingByKind[kind];
  const [headline, details, separator] = phrasing(situation);
  if (!advice || phrasing === phraseStatedProblem) return [headline, details, separator];
  return [headline, [...details, mergeTexts(details).length > 0 ? ' ' : '', advice], separator];
};

/** Completes "the database …" for the kind `database_down`. */
export const databaseTrouble = ({ error, problem }: Situation): string =>
  error ? 'lacks resources' : problem ? 'answers too slowly' : 'does not answer';

const phrasingByKind: Record<Situation['kind'], Phrasing> = {
  database_down: (situation) => [
    [
      ...(situation.since ? ['Not known since ', situation.since, ': the'] : ['The']),
      ` database ${databaseTrouble(situation)}`,
    ],
    [situation.error ? `${situation.problem} ` : '', 'Deliveries are safe in it.'],
  ],
  not_sending: ({ channel, title, since, waiting, problem }) => {
    const [headline, ...more] = splitSentences(problem ?? '');
    return [
      problem
        ? [headline!]
        : [
            `No worker has ${title ? `run the handler ${title}` : channel === handlersChannel ? 'run a handler' : `sent ${channel}`} since `,
            since!,
          ],
      [[...more, `${waitingText(waiting)}.`].join(' ')],
    ];
  },
  obstacle: phraseStatedProblem,
  sender_fails: phraseStatedProblem,
  all_paused: ({ since, pausedBy, problem, waiting }) => [
    ['Nothing is sent: everything has been paused since ', since!, byActor(pausedBy)],
    [problem ? `${problem} ` : '', `${waitingText(waiting)}.`],
  ],
  most_fail: (situation) => {
    const { receivers, channel, cause, error, since } = situation;
    const subject = `${formatNumber(receivers!.count)} of ${formatNumber(receivers!.of)} receivers of ${channel}`;
    const [headline, advice] = commonCauseTexts[cause ?? 'connection'](subject, error ?? 'errors');
    return [[headline], ['The first has failed since ', since!, `. ${advice} `, ...deliveryStatusText(situation), '.']];
  },
  receiver_fails: (situation) => [
    [subjectName(situation), ...failingPredicate(situation)],
    [lastErrorSentence(situation), ...deliveryStatusText(situation), ...otherProblemsText(situation)],
  ],
  receiver_refuses: (situation) => [
    [`${subjectName(situation)} has refused every delivery since `, situation.since!, errorInParentheses(situation)],
    [
      `${deliveriesText(situation.failed)} failed and ${situation.failed === 1 ? 'needs' : 'need'} a decision`,
      ...(situation.waiting > 0 ? [`; ${situation.waiting} more ${situation.waiting === 1 ? 'waits' : 'wait'}`] : []),
      ...otherProblemsText(situation),
    ],
  ],
  receiver_rejects: (situation) => [
    [`${subjectName(situation)} has rejected ${situation.title ?? 'some deliveries'} with ${situation.error}`],
    ['It accepted another delivery at ', situation.until!, '. ', ...deliveryStatusText(situation), ...otherProblemsText(situation)],
  ],
  stuck: (situation) => {
    const { receiver, receivers, channel } = situation;
    if (receiver) {
      return [[`${subjectName(situation)} keeps failing${withError(situation)}`], [...deliveryStatusText(situation), ...otherProblemsText(situation)]];
    }
    const subject = countText(receivers!.count, 'receiver', 'receivers');
    return [[`Some deliveries keep failing at ${subject} of ${channel}`], [...deliveryStatusText(situation), '.']];
  },
  answers_again: ({ receiver, receivers, channel, since, until, waiting }) => [
    [
      receiver ? `${receiver.name} answers` : `${formatNumber(receivers!.count)} receivers of ${channel} answer`,
      ` again, ${waitingText(waiting)}`,
    ],
    [
      ...(receiver ? ['It was down from ', since!, ' to '] : ['They were down between ', since!, ' and ']),
      until!,
      '. Send all now, or each goes out at its next retry.',
    ],
  ],
  recovered: ({ receiver, receivers, channel, since, until, failed }) => [
    [
      receiver ? `${receiver.name} was down from ` : `${receivers!.count} receivers of ${channel} were down between `,
      since!,
      receiver ? ' to ' : ' and ',
      until!,
      ` and ${receiver ? 'answers' : 'answer'} again`,
    ],
    [`${deliveriesText(failed)} failed meanwhile.`],
  ],
  behind: (situation) => phraseBehind(situation, `${subjectName(situation)} is`, 'goes out', 'delivery'),
  paused: (situation) => phrasePaused(situation, `${situation.receiver?.name ?? situation.channel} has`),
  failed: (situation) => {
    const { receiver, channel, failed } = situation;
    if (receiver) {
      const headline = `${subjectName(situation)} is blocked by a failure${withError(situation)}${atPlace(situation)}`;
      return [[headline], [...deliveryStatusText(situation), `. Retry or cancel what failed.`]];
    }
    const needs = failed === 1 ? 'needs' : 'need';
    const how = situation.harm ? withError(situation) : ' in the last 24 hours';
    return [[`${deliveriesText(failed)} of ${channel} failed${how} and ${needs} a decision`], []];
  },
  long_failing: (situation) => [
    [
      `${countText(situation.receivers!.count, 'receiver', 'receivers')} of ${situation.channel} `,
      situation.receivers!.count === 1 ? 'keeps failing' : 'keep failing',
    ],
    [...deliveryStatusText(situation), situation.isOnly ? '; everyone else is fine.' : '.'],
  ],
  disabled: ({ receivers, channel, failed }) => [
    [
      `${countText(receivers!.count, 'receiver', 'receivers')} of ${channel} ${receivers!.count === 1 ? 'was' : 'were'} disabled or removed`,
    ],
    [
      `${deliveriesText(failed)} to ${receivers!.count === 1 ? 'it' : 'them'} failed in the last 24 hours. This is no outage.`,
    ],
  ],
  fine: ({ lastHour, waiting, failed }) => {
    const { delivered, halfWithinMs } = lastHour!;
    const speed =
      halfWithinMs === null ? '' : `, ${delivered > 1 ? 'half of them ' : ''}within ${formatDuration(halfWithinMs)}`;
    const start =
      waiting === 0 ? 'Everything is delivered' : `${countText(waiting, 'delivery is', 'deliveries are')} on the way`;
    const older = failed === 0 ? '' : `${deliveriesText(failed)} failed more than a day ago.`;
    // Workers report their counts a few seconds late, so a zero may be out of date.
    if (delivered === 0) return [[start], [older]];
    const period = `in the last hour${speed}. ${older}`.trimEnd();
    if (waiting > 0) return [[start], [`${countText(delivered, 'succeeded', 'succeeded')} ${period}`]];
    return [[start], [`${deliveriesText(delivered)} ${period}`], ':'];
  },
  nothing_yet: () => [['No deliveries yet'], []],
};

/** A problem in its own words, of which the first sentence is the headline. Only stored problems have an `error`. */
function phraseStatedProblem({ problem, advice, error, waiting, since }: Situation): ReturnType<Phrasing> {
  const [headline, ...more] = splitSentences(problem!);
  const facts = error && since ? [waiting > 0 ? ` ${waitingText(waiting)}.` : '', ' It began at ', since, '.'] : [];
  return [[headline!], [[...more, advice ?? ''].join(' ').trimEnd(), ...facts]];
}

/** The first one is a headline, and has no full stop. */
const splitSentences = (text: string): string[] =>
  text.split(/\n|(?<=\.) (?=[A-Z])/).map((each, nth) => (nth === 0 ? each.replace(/\.$/, '') : each));

const genericCauseText = (subject: string, error: string): [string, string] => [
  `${subject} fail with ${error}`,
  'Look at your own application first.',
];

/** The headline and the advice if most receivers fail in the same way. */
const commonCauseTexts: Record<ErrorCause, (subject: string, error: string) => [string, string]> = {
  answer: (subject, status) => [
    `${subject} answer ${status}`,
    'They can be reached. Check whether you changed signatures, headers or the format of messages.',
  ],
  dns: (subject) => [`DNS lookups fail for ${subject}`, 'Check the DNS resolver of your servers.'],
  refused_address: (subject) => [
    `The addresses of ${subject} are not allowed`,
    'Check whether your DNS resolver returns private addresses.',
  ],
  connection: (subject) => [`${subject} cannot be reached`, 'Look at your own network first.'],
  timeout: (subject) => [`${subject} do not answer in time`, 'Look at your own network and the load of your workers first.'],
  tls: (subject) => [`TLS fails for ${subject}`, 'Check the clock and the root certificates of your servers.'],
  disabled: genericCauseText,
  other: genericCauseText,
};

const errorInParentheses = ({ error, sameError }: Situation): string =>
  error === null ? '' : ` (${sameError ? '' : 'last with '}${error})`;

/** What the receiver does. Only a status code is an answer. */
function failingPredicate({ error, sameError, since }: Situation): Line {
  if (sameError && error !== null && causeOf(error) === 'answer') return [` has answered ${error} since `, since!];
  const isExplained = error !== null && errorInWords(error) !== error;
  return [' has accepted nothing since ', since!, isExplained ? '' : errorInParentheses({ error, sameError } as Situation)];
}

const lastErrorSentence = ({ error }: Situation): string =>
  error === null || errorInWords(error) === error ? '' : `Last error: ${errorInWords(error)}. `;

/** Joins neighbouring texts, so that only times are separate. */
function mergeTexts(line: Line): Line {
  const joined: (string | Date)[] = [];
  for (const part of line) {
    const last = joined.at(-1);
    if (typeof part === 'string' && typeof last === 'string') joined[joined.length - 1] = last + part;
    else if (part !== '') joined.push(part);
  }
  return joined;
}
