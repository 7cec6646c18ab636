import { errorInWords } from '../../../../monitoring/src';
import { handlersChannel } from '../../../../queue/src';
import { tickOverdue, tickSkipped } from '../rules/ticks';
import {
  atPlace,
  phraseBehind,
  countText,
  deliveriesText,
  deliveryStatusText,
  subjectName,
  formatNumber,
  phrasePaused,
  otherProblemsText,
  type Phrasing,
  waitingText,
  withError,
} from './line-parts';
import type { Situation } from '../situation';

// A handler runs, succeeds, fails and gives up. It doesn't answer or accept, and nothing is sent to it.

/** Undefined if the situation is not about handlers, or the usual sentence fits them too. */
export function handlerPhrasing({ kind, harm, handler, blocked, channel }: Situation): Phrasing | undefined {
  if (kind !== 'obstacle' && harm === 'lost' && handler && !blocked) return phraseGivenUp;
  return handler || channel === handlersChannel ? handlerPhrasingByKind[kind] : undefined;
}

const phraseGivenUp: Phrasing = (situation) => [
  [`${subjectName(situation)} has given up on ${deliveriesText(situation.failed)}${withError(situation)}${atPlace(situation)}`],
  [situation.failed === 1 ? 'It failed at ' : 'The first failed at ', situation.since!, '.'],
];

const phraseFailing: Phrasing = (situation) => {
  const { failures = 0, since, error } = situation;
  const times = failures > 1 ? ` ${formatNumber(failures)} times` : failures === 1 ? ' once' : '';
  return [
    [`${subjectName(situation)} has failed${times} since `, since!, atPlace(situation)],
    [error === null ? '' : `Last error: ${errorInWords(error)}. `, ...deliveryStatusText(situation), ...otherProblemsText(situation)],
  ];
};

const phraseKeepsFailing: Phrasing = (situation) => [
  [`${subjectName(situation)} keeps failing${withError(situation)}${atPlace(situation)}`],
  [...deliveryStatusText(situation), ...otherProblemsText(situation)],
];

const succeedsAgainText = ({ handler, receivers }: Situation): string =>
  `${handler ? `${handler} succeeds` : `${formatNumber(receivers!.count)} handlers succeed`} again`;

const failedFromText = ({ handler }: Situation): string => `${handler ? 'It' : 'They'} failed from `;

const phraseLongAttempt: Phrasing = ({ handler, harm, since, until, waiting, running = 0 }) => {
  const details = [
    running > 1
      ? `${formatNumber(running)} deliveries are running. The first sendTimeout ends at `
      : 'Its sendTimeout ends at ',
    until!,
    waiting > running ? `. ${countText(waiting - running, 'more waits', 'more wait')}.` : '.',
  ];
  return harm === 'late'
    ? [[`${handler} is late`], ['It has been running since ', since!, '. ', ...details]]
    : [[`${handler} has been running since `, since!], details];
};

/** `problem` names the limit or the replay. */
const phrasePlannedBacklog: Phrasing = ({ handler, harm, problem, waiting, until }) => {
  const details = [`${waitingText(waiting)}.`, ...(until ? [' It will be done at about ', until, '.'] : [])];
  return harm === 'late'
    ? [[`${handler} is late`], [`${problem!.replace(handler!, 'It')} `, ...details]]
    : [[problem!.replace(/\.$/, '')], details];
};

const phraseOverdueTick: Phrasing = ({ handler, since }) => [
  [`${handler} is late`],
  ['its tick of ', since!, ' has not run.'],
  ':',
];

const phraseSkippedTick: Phrasing = ({ handler, since }) => [[`${handler} has skipped its run of `, since!], []];

const handlerPhrasingByKind: Partial<Record<Situation['kind'], Phrasing>> = {
  most_fail: (situation) => [
    [
      `${formatNumber(situation.receivers!.count)} of ${formatNumber(situation.receivers!.of)} handlers fail${withError(situation)}`,
    ],
    [
      'The first has failed since ',
      situation.since!,
      '. Look at what they share, and at the last deployment. ',
      ...deliveryStatusText(situation),
      '.',
    ],
  ],
  receiver_fails: phraseFailing,
  receiver_refuses: phraseFailing,
  receiver_rejects: phraseKeepsFailing,
  stuck: phraseKeepsFailing,
  answers_again: (situation) => [
    [`${succeedsAgainText(situation)}, ${waitingText(situation.waiting)}`],
    [
      failedFromText(situation),
      situation.since!,
      ' to ',
      situation.until!,
      '. Run all now, or each runs at its next retry.',
    ],
  ],
  recovered: (situation) => [
    [succeedsAgainText(situation)],
    [
      failedFromText(situation),
      situation.since!,
      ' to ',
      situation.until!,
      `, and gave up on ${deliveriesText(situation.failed)}.`,
    ],
  ],
  behind: (situation) => {
    if (situation.error === tickOverdue) return phraseOverdueTick(situation);
    if (situation.error === tickSkipped) return phraseSkippedTick(situation);
    if (situation.running) return phraseLongAttempt(situation);
    if (situation.problem) return phrasePlannedBacklog(situation);
    return phraseBehind(situation, situation.handler ? `${situation.handler} is` : 'The handlers are', 'runs', 'run');
  },
  paused: (situation) => phrasePaused(situation, situation.handler ? `${situation.handler} has` : 'All handlers have'),
};
