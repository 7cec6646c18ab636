import { causeOf, type ErrorCause, errorInWords } from '../../../../monitoring/src';
import { handlersChannel } from '../../../../queue/src';
import { handlerWords } from './handler-lines';
import {
  atPlace,
  behind,
  by,
  count,
  deliveries,
  duration,
  fate,
  type Line,
  nameOf,
  number,
  paused,
  rest,
  type Say,
  waits,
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
  const [headline, details] = say(situation);
  return { headline: join(headline), details: join(details) };
}

/** The headline and the details in one line. */
export function firstLine(situation: Situation): Line {
  const [headline, details, separator = '.'] = say(situation);
  return join(join(details).length === 0 ? [...headline, '.'] : [...headline, `${separator} `, ...details]);
}

/** The same as text, with times in UTC. */
export const plainLine = (line: Line): string =>
  line
    .map((part) => (typeof part === 'string' ? part : `${part.toISOString().slice(0, 16).replace('T', ' ')} UTC`))
    .join('');

/** The advice comes last, for the command line as for the dashboard. */
const say: Say = (situation) => {
  const { kind, advice } = situation;
  const words = handlerWords(situation) ?? sentence[kind];
  const [headline, details, separator] = words(situation);
  if (!advice || words === stated) return [headline, details, separator];
  return [headline, [...details, join(details).length > 0 ? ' ' : '', advice], separator];
};

/** Completes "the database …" for the kind `database_down`. */
export const databaseTrouble = ({ error, problem }: Situation): string =>
  error ? 'lacks resources' : problem ? 'answers too slowly' : 'does not answer';

const sentence: Record<Situation['kind'], Say> = {
  database_down: (situation) => [
    [
      ...(situation.since ? ['Not known since ', situation.since, ': the'] : ['The']),
      ` database ${databaseTrouble(situation)}`,
    ],
    [situation.error ? `${situation.problem} ` : '', 'Deliveries are safe in it.'],
  ],
  not_sending: ({ channel, title, since, waiting, problem }) => {
    const [headline, ...more] = sentencesOf(problem ?? '');
    return [
      problem
        ? [headline!]
        : [
            `No worker has ${title ? `run the handler ${title}` : channel === handlersChannel ? 'run a handler' : `sent ${channel}`} since `,
            since!,
          ],
      [[...more, `${waits(waiting)}.`].join(' ')],
    ];
  },
  obstacle: stated,
  sender_fails: stated,
  all_paused: ({ since, pausedBy, problem, waiting }) => [
    ['Nothing is sent: everything has been paused since ', since!, by(pausedBy)],
    [problem ? `${problem} ` : '', `${waits(waiting)}.`],
  ],
  most_fail: (situation) => {
    const { receivers, channel, cause, error, since } = situation;
    const some = `${number(receivers!.count)} of ${number(receivers!.of)} receivers of ${channel}`;
    const [headline, advice] = commonCauses[cause ?? 'connection'](some, error ?? 'errors');
    return [[headline], ['The first has failed since ', since!, `. ${advice} `, ...fate(situation), '.']];
  },
  receiver_fails: (situation) => [
    [nameOf(situation), ...failing(situation)],
    [causeInWords(situation), ...fate(situation), ...rest(situation)],
  ],
  receiver_refuses: (situation) => [
    [`${nameOf(situation)} has refused every delivery since `, situation.since!, reason(situation)],
    [
      `${deliveries(situation.failed)} failed and ${situation.failed === 1 ? 'needs' : 'need'} a decision`,
      ...(situation.waiting > 0 ? [`; ${situation.waiting} more ${situation.waiting === 1 ? 'waits' : 'wait'}`] : []),
      ...rest(situation),
    ],
  ],
  receiver_rejects: (situation) => [
    [`${nameOf(situation)} has rejected ${situation.title ?? 'some deliveries'} with ${situation.error}`],
    ['It accepted another delivery at ', situation.until!, '. ', ...fate(situation), ...rest(situation)],
  ],
  stuck: (situation) => {
    const { receiver, receivers, channel } = situation;
    if (receiver) {
      return [[`${nameOf(situation)} keeps failing${withError(situation)}`], [...fate(situation), ...rest(situation)]];
    }
    const some = count(receivers!.count, 'receiver', 'receivers');
    return [[`Some deliveries keep failing at ${some} of ${channel}`], [...fate(situation), '.']];
  },
  answers_again: ({ receiver, receivers, channel, since, until, waiting }) => [
    [
      receiver ? `${receiver.name} answers` : `${number(receivers!.count)} receivers of ${channel} answer`,
      ` again, ${waits(waiting)}`,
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
    [`${deliveries(failed)} failed meanwhile.`],
  ],
  behind: (situation) => behind(situation, `${nameOf(situation)} is`, 'goes out', 'delivery'),
  paused: (situation) => paused(situation, `${situation.receiver?.name ?? situation.channel} has`),
  failed: (situation) => {
    const { receiver, channel, failed } = situation;
    if (receiver) {
      const headline = `${nameOf(situation)} is blocked by a failure${withError(situation)}${atPlace(situation)}`;
      return [[headline], [...fate(situation), `. Retry or cancel what failed.`]];
    }
    const needs = failed === 1 ? 'needs' : 'need';
    const how = situation.harm ? withError(situation) : ' in the last 24 hours';
    return [[`${deliveries(failed)} of ${channel} failed${how} and ${needs} a decision`], []];
  },
  long_failing: (situation) => [
    [
      `${count(situation.receivers!.count, 'receiver', 'receivers')} of ${situation.channel} `,
      situation.receivers!.count === 1 ? 'keeps failing' : 'keep failing',
    ],
    [...fate(situation), situation.isOnly ? '; everyone else is fine.' : '.'],
  ],
  disabled: ({ receivers, channel, failed }) => [
    [
      `${count(receivers!.count, 'receiver', 'receivers')} of ${channel} ${receivers!.count === 1 ? 'was' : 'were'} disabled or removed`,
    ],
    [
      `${deliveries(failed)} to ${receivers!.count === 1 ? 'it' : 'them'} failed in the last 24 hours. This is no outage.`,
    ],
  ],
  fine: ({ lastHour, waiting, failed }) => {
    const { delivered, halfWithinMs } = lastHour!;
    const speed =
      halfWithinMs === null ? '' : `, ${delivered > 1 ? 'half of them ' : ''}within ${duration(halfWithinMs)}`;
    const start =
      waiting === 0 ? 'Everything is delivered' : `${count(waiting, 'delivery is', 'deliveries are')} on the way`;
    const older = failed === 0 ? '' : `${deliveries(failed)} failed more than a day ago.`;
    // Workers report their counts a few seconds late, so a zero may be out of date.
    if (delivered === 0) return [[start], [older]];
    const period = `in the last hour${speed}. ${older}`.trimEnd();
    if (waiting > 0) return [[start], [`${count(delivered, 'succeeded', 'succeeded')} ${period}`]];
    return [[start], [`${deliveries(delivered)} ${period}`], ':'];
  },
  nothing_yet: () => [['No deliveries yet'], []],
};

/** A problem in its own words, of which the first sentence is the headline. Only stored problems have an `error`. */
function stated({ problem, advice, error, waiting, since }: Situation): ReturnType<Say> {
  const [headline, ...more] = sentencesOf(problem!);
  const facts = error && since ? [waiting > 0 ? ` ${waits(waiting)}.` : '', ' It began at ', since, '.'] : [];
  return [[headline!], [[...more, advice ?? ''].join(' ').trimEnd(), ...facts]];
}

/** The first one is a headline, and has no full stop. */
const sentencesOf = (text: string): string[] =>
  text.split(/\n|(?<=\.) (?=[A-Z])/).map((each, nth) => (nth === 0 ? each.replace(/\.$/, '') : each));

const failWith = (some: string, error: string): [string, string] => [
  `${some} fail with ${error}`,
  'Look at your own application first.',
];

/** The headline and the advice if most receivers fail in the same way. */
const commonCauses: Record<ErrorCause, (some: string, error: string) => [string, string]> = {
  answer: (some, status) => [
    `${some} answer ${status}`,
    'They can be reached. Check whether you changed signatures, headers or the format of messages.',
  ],
  dns: (some) => [`DNS lookups fail for ${some}`, 'Check the DNS resolver of your servers.'],
  refused_address: (some) => [
    `The addresses of ${some} are not allowed`,
    'Check whether your DNS resolver returns private addresses.',
  ],
  connection: (some) => [`${some} cannot be reached`, 'Look at your own network first.'],
  timeout: (some) => [`${some} do not answer in time`, 'Look at your own network and the load of your workers first.'],
  tls: (some) => [`TLS fails for ${some}`, 'Check the clock and the root certificates of your servers.'],
  disabled: failWith,
  other: failWith,
};

const reason = ({ error, sameError }: Situation): string =>
  error === null ? '' : ` (${sameError ? '' : 'last with '}${error})`;

/** What the receiver does. Only a status code is an answer. */
function failing({ error, sameError, since }: Situation): Line {
  if (sameError && error !== null && causeOf(error) === 'answer') return [` has answered ${error} since `, since!];
  const isExplained = error !== null && errorInWords(error) !== error;
  return [' has accepted nothing since ', since!, isExplained ? '' : reason({ error, sameError } as Situation)];
}

const causeInWords = ({ error }: Situation): string =>
  error === null || errorInWords(error) === error ? '' : `Last error: ${errorInWords(error)}. `;

/** Joins neighbouring texts, so that only times are separate. */
function join(line: Line): Line {
  const joined: (string | Date)[] = [];
  for (const part of line) {
    const last = joined.at(-1);
    if (typeof part === 'string' && typeof last === 'string') joined[joined.length - 1] = last + part;
    else if (part !== '') joined.push(part);
  }
  return joined;
}
