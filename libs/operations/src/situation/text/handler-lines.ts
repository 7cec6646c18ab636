import { errorInWords } from '../../../../monitoring/src';
import { handlersChannel } from '../../../../queue/src';
import { tickOverdue, tickSkipped } from '../rules/ticks';
import {
  atPlace,
  behind,
  count,
  deliveries,
  fate,
  nameOf,
  number,
  paused,
  rest,
  type Say,
  waits,
  withError,
} from './line-parts';
import type { Situation } from '../situation';

// A handler runs, succeeds, fails and gives up. It doesn't answer or accept, and nothing is sent to it.

/** Undefined if the situation is not about handlers, or the usual sentence fits them too. */
export function handlerWords({ kind, harm, handler, blocked, channel }: Situation): Say | undefined {
  if (kind !== 'obstacle' && harm === 'lost' && handler && !blocked) return givenUp;
  return handler || channel === handlersChannel ? sentence[kind] : undefined;
}

const givenUp: Say = (situation) => [
  [`${nameOf(situation)} has given up on ${deliveries(situation.failed)}${withError(situation)}${atPlace(situation)}`],
  [situation.failed === 1 ? 'It failed at ' : 'The first failed at ', situation.since!, '.'],
];

const fails: Say = (situation) => {
  const { failures = 0, since, error } = situation;
  const times = failures > 1 ? ` ${number(failures)} times` : failures === 1 ? ' once' : '';
  return [
    [`${nameOf(situation)} has failed${times} since `, since!, atPlace(situation)],
    [error === null ? '' : `Last error: ${errorInWords(error)}. `, ...fate(situation), ...rest(situation)],
  ];
};

const keepsFailing: Say = (situation) => [
  [`${nameOf(situation)} keeps failing${withError(situation)}${atPlace(situation)}`],
  [...fate(situation), ...rest(situation)],
];

const succeedAgain = ({ handler, receivers }: Situation): string =>
  `${handler ? `${handler} succeeds` : `${number(receivers!.count)} handlers succeed`} again`;

const failedFrom = ({ handler }: Situation): string => `${handler ? 'It' : 'They'} failed from `;

const runsLong: Say = ({ handler, harm, since, until, waiting, running = 0 }) => {
  const details = [
    running > 1
      ? `${number(running)} deliveries are running. The first sendTimeout ends at `
      : 'Its sendTimeout ends at ',
    until!,
    waiting > running ? `. ${count(waiting - running, 'more waits', 'more wait')}.` : '.',
  ];
  return harm === 'late'
    ? [[`${handler} is late`], ['It has been running since ', since!, '. ', ...details]]
    : [[`${handler} has been running since `, since!], details];
};

/** `problem` names the limit or the replay. */
const queues: Say = ({ handler, harm, problem, waiting, until }) => {
  const details = [`${waits(waiting)}.`, ...(until ? [' It will be done at about ', until, '.'] : [])];
  return harm === 'late'
    ? [[`${handler} is late`], [`${problem!.replace(handler!, 'It')} `, ...details]]
    : [[problem!.replace(/\.$/, '')], details];
};

const missesTick: Say = ({ handler, since }) => [
  [`${handler} is late`],
  ['its tick of ', since!, ' has not run.'],
  ':',
];

const skippedTick: Say = ({ handler, since }) => [[`${handler} has skipped its run of `, since!], []];

const sentence: Partial<Record<Situation['kind'], Say>> = {
  most_fail: (situation) => [
    [
      `${number(situation.receivers!.count)} of ${number(situation.receivers!.of)} handlers fail${withError(situation)}`,
    ],
    [
      'The first has failed since ',
      situation.since!,
      '. Look at what they share, and at the last deployment. ',
      ...fate(situation),
      '.',
    ],
  ],
  receiver_fails: fails,
  receiver_refuses: fails,
  receiver_rejects: keepsFailing,
  stuck: keepsFailing,
  answers_again: (situation) => [
    [`${succeedAgain(situation)}, ${waits(situation.waiting)}`],
    [
      failedFrom(situation),
      situation.since!,
      ' to ',
      situation.until!,
      '. Run all now, or each runs at its next retry.',
    ],
  ],
  recovered: (situation) => [
    [succeedAgain(situation)],
    [
      failedFrom(situation),
      situation.since!,
      ' to ',
      situation.until!,
      `, and gave up on ${deliveries(situation.failed)}.`,
    ],
  ],
  behind: (situation) => {
    if (situation.error === tickOverdue) return missesTick(situation);
    if (situation.error === tickSkipped) return skippedTick(situation);
    if (situation.running) return runsLong(situation);
    if (situation.problem) return queues(situation);
    return behind(situation, situation.handler ? `${situation.handler} is` : 'The handlers are', 'runs', 'run');
  },
  paused: (situation) => paused(situation, situation.handler ? `${situation.handler} has` : 'All handlers have'),
};
