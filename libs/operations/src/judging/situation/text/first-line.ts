import { causeOf, type ErrorCause, errorInWords } from '../../../../../monitoring/src';
import { handlersChannel } from '../../../../../queue/src';
import { isRelayOutage } from '../../../built-in-channels/judging/relay-outages';
import type { Situation } from '../situation';
import { phraseAllClear } from './all-clear-lines';
import { handlerPhrasing } from './handler-lines';
import {
  atPlace,
  byActor,
  countText,
  deliveriesText,
  deliveryStatusText,
  formatNumber,
  joinSentences,
  type Line,
  otherProblemsText,
  periodText,
  phraseBehind,
  phrasePaused,
  type Phrasing,
  receiverCount,
  receiverShareText,
  startTime,
  subjectName,
  waitingText,
  withError,
} from './line-parts';

export { type Line, pendingText } from './line-parts';

/** A situation in words. */
export interface Explanation {
  /** What is wrong, without a full stop. */
  readonly headline: Line;
  /** Whole sentences: since when, and whether deliveries are lost. May be empty. */
  readonly details: Line;
}

/** Says what is wrong in a short headline, with details. Each headline is quoted in `docs/operations/runbooks.md`. */
export function explain(situation: Situation): Explanation {
  const [headline, details] = phraseWithAdvice(situation);
  return { headline: mergeTexts(headline), details: mergeTexts(details) };
}

/** The headline and the details in one line. */
export function firstLine(situation: Situation): Line {
  const [headline, details, separator = '.'] = phraseWithAdvice(situation);
  const hasDetails = mergeTexts(details).length > 0;
  return mergeTexts(hasDetails ? [...headline, `${separator} `, ...details] : [...headline, '.']);
}

/** Formats a line as plain text, with times in UTC. */
export const plainLine = (line: Line): string =>
  line
    .map((part) => (typeof part === 'string' ? part : `${part.toISOString().slice(0, 16).replace('T', ' ')} UTC`))
    .join('');

/** Words a situation and appends its advice, for the command line as for the dashboard. */
const phraseWithAdvice: Phrasing = (situation) => {
  const { kind, advice } = situation;
  const phrasing = handlerPhrasing(situation) ?? phrasingByKind[kind];
  const [headline, details, separator] = phrasing(situation);
  if (!advice || phrasing === phraseStatedProblem) return [headline, details, separator];
  return [headline, [...details, mergeTexts(details).length > 0 ? ' ' : '', advice], separator];
};

/** Completes "the database …" for the kind `database_down`. */
export function databaseTrouble({ error, problem }: Situation): string {
  if (error) return 'lacks resources';
  return problem ? 'answers too slowly' : 'does not answer';
}

/** The function that words each kind of situation, unless it is about handlers and has a special phrasing. */
const phrasingByKind: Record<Situation['kind'], Phrasing> = {
  database_down: (situation) => [
    [
      ...(situation.since ? ['Not known since ', situation.since, ': the'] : ['The']),
      ` database ${databaseTrouble(situation)}`,
    ],
    [situation.error ? `${situation.problem} ` : '', 'Deliveries are safe in it.'],
  ],
  not_sending: (situation) => {
    const { waiting, statement } = situation;
    if (!statement) {
      return [
        [`No worker has ${missedActivity(situation)} since `, startTime(situation)],
        [`${waitingText(waiting)}.`],
      ];
    }
    return [[statement.headline], [joinSentences(statement.details, `${waitingText(waiting)}.`)]];
  },
  obstacle: phraseStatedProblem,
  sender_fails: phraseStatedProblem,
  all_paused: ({ since, pausedBy, problem, waiting }) => [
    ['Nothing is sent: everything has been paused since ', since!, byActor(pausedBy)],
    [problem ? `${problem} ` : '', `${waitingText(waiting)}.`],
  ],
  most_fail: (situation) => {
    const { channel, cause, error } = situation;
    const subject = `${receiverShareText(situation)} receivers of ${channel}`;
    const [headline, advice] = commonCauseTexts[cause ?? 'connection'](subject, error ?? 'errors');
    return [
      [headline],
      ['The first has failed since ', startTime(situation), `. ${advice} `, ...deliveryStatusText(situation), '.'],
    ];
  },
  receiver_fails: (situation) => [
    isRelayOutage(situation) ? relayHeadline(situation) : [subjectName(situation), ...failingPredicate(situation)],
    [lastErrorSentence(situation), ...deliveryStatusText(situation), ...otherProblemsText(situation)],
  ],
  receiver_refuses: (situation) => [
    [
      `${subjectName(situation)} has refused every delivery since `,
      startTime(situation),
      errorInParentheses(situation),
    ],
    [
      `${deliveriesText(situation.failed)} failed and ${situation.failed === 1 ? 'needs' : 'need'} a decision`,
      ...(situation.waiting > 0 ? [`; ${situation.waiting} more ${situation.waiting === 1 ? 'waits' : 'wait'}`] : []),
      ...otherProblemsText(situation),
    ],
  ],
  receiver_rejects: (situation) => [
    [`${subjectName(situation)} has rejected ${situation.title ?? 'some deliveries'} with ${situation.error}`],
    [
      'It accepted another delivery at ',
      situation.until!,
      '. ',
      ...deliveryStatusText(situation),
      ...otherProblemsText(situation),
    ],
  ],
  stuck: (situation) => {
    const { receiver, channel } = situation;
    if (receiver) {
      return [
        [`${subjectName(situation)} keeps failing${withError(situation)}`],
        [...deliveryStatusText(situation), ...otherProblemsText(situation)],
      ];
    }
    const subject = countText(receiverCount(situation), 'receiver', 'receivers');
    return [[`Some deliveries keep failing at ${subject} of ${channel}`], [...deliveryStatusText(situation), '.']];
  },
  answers_again: (situation) => {
    const { receiver, channel, waiting } = situation;
    const subject = receiver
      ? `${receiver.name} answers`
      : `${formatNumber(receiverCount(situation))} receivers of ${channel} answer`;
    const outage = receiver
      ? ['It was down from ', ...periodText(situation, ' to ')]
      : ['They were down between ', ...periodText(situation, ' and ')];
    return [
      [subject, ` again, ${waitingText(waiting)}`],
      [...outage, '. Send all now, or each goes out at its next retry.'],
    ];
  },
  recovered: (situation) => {
    const { receiver, channel, failed } = situation;
    const outage = receiver
      ? [`${receiver.name} was down from `, ...periodText(situation, ' to ')]
      : [`${receiverCount(situation)} receivers of ${channel} were down between `, ...periodText(situation, ' and ')];
    return [
      [...outage, ` and ${receiver ? 'answers' : 'answer'} again`],
      [`${deliveriesText(failed)} failed meanwhile.`],
    ];
  },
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
  long_failing: (situation) => {
    const count = receiverCount(situation);
    return [
      [
        `${countText(count, 'receiver', 'receivers')} of ${situation.channel} `,
        count === 1 ? 'keeps failing' : 'keep failing',
      ],
      [...deliveryStatusText(situation), situation.isOnly ? '; everyone else is fine.' : '.'],
    ];
  },
  disabled: (situation) => {
    const { channel, failed } = situation;
    const count = receiverCount(situation);
    return [
      [
        `${countText(count, 'receiver', 'receivers')} of ${channel} ${count === 1 ? 'was' : 'were'} disabled or removed`,
      ],
      [`${deliveriesText(failed)} to ${count === 1 ? 'it' : 'them'} failed in the last 24 hours. This is no outage.`],
    ];
  },
  fine: phraseAllClear,
  nothing_yet: () => [['No deliveries yet'], []],
};

/** Completes "No worker has …" for the kind `not_sending`. */
function missedActivity({ title, channel }: Situation): string {
  if (title) return `run the handler ${title}`;
  return channel === handlersChannel ? 'run a handler' : `sent ${channel}`;
}

/**
 * Words a situation that its `statement` describes. Only stored problems have an `error`, and get their start and the
 * number of waiting deliveries appended.
 */
function phraseStatedProblem({ statement, advice, error, waiting, since }: Situation): ReturnType<Phrasing> {
  const { headline, details } = statement!;
  const waitingSentence = waiting > 0 ? ` ${waitingText(waiting)}.` : '';
  const extent = error && since ? [waitingSentence, ' It began at ', since, '.'] : [];
  return [[headline], [joinSentences(details, advice), ...extent]];
}

/** Returns the headline and the advice for many receivers that fail with an error that has no special advice. */
const genericCauseText = (subject: string, error: string): [headline: string, advice: string] => [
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
  timeout: (subject) => [
    `${subject} do not answer in time`,
    'Look at your own network and the load of your workers first.',
  ],
  tls: (subject) => [`TLS fails for ${subject}`, 'Check the clock and the root certificates of your servers.'],
  disabled: genericCauseText,
  other: genericCauseText,
};

/** Returns a text such as ` (503)` or ` (last with 503)`, which is empty without an error. */
function errorInParentheses({ error, sameError }: Situation): string {
  if (error === null) return '';
  return ` (${sameError ? '' : 'last with '}${error})`;
}

/** Completes the headline about a failing receiver after its name. Only a status code counts as an answer. */
function failingPredicate(situation: Situation): Line {
  const { error, sameError } = situation;
  const since = startTime(situation);
  if (sameError && error !== null && causeOf(error) === 'answer') return [` has answered ${error} since `, since];
  const isExplained = error !== null && errorInWords(error) !== error;
  return [' has accepted nothing since ', since, isExplained ? '' : errorInParentheses(situation)];
}

/**
 * Returns the headline about email handlers that fail at the relay. It names the relay only if that has answered, since
 * a failed connection may also be one that the handlers open themselves.
 */
function relayHeadline(situation: Situation): Line {
  const { channel, cause, receivers } = situation;
  if (receivers) {
    return [
      `${formatNumber(receivers.count)} email handlers have failed since `,
      startTime(situation),
      errorInParentheses(situation),
    ];
  }
  return [cause === 'answer' ? `The relay of ${channel}` : channel!, ...failingPredicate(situation)];
}

/** Returns a sentence that explains the last error, or an empty text if only its code is known. */
const lastErrorSentence = ({ error }: Situation): string =>
  error === null || errorInWords(error) === error ? '' : `Last error: ${errorInWords(error)}. `;

/** Joins the neighbouring texts of a line, so that only times are separate. */
function mergeTexts(line: Line): Line {
  const joined: (string | Date)[] = [];
  for (const part of line) {
    const last = joined.at(-1);
    if (typeof part === 'string' && typeof last === 'string') joined[joined.length - 1] = last + part;
    else if (part !== '') joined.push(part);
  }
  return joined;
}
