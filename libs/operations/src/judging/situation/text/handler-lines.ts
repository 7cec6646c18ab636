import { errorInWords } from '../../../../../monitoring/src';
import { handlersChannel } from '../../../../../queue/src';
import { tickOverdue, tickSkipped } from '../rules/overdue-ticks';
import type { Situation } from '../situation';
import {
  atPlace,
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

// A handler runs, succeeds, fails and gives up. It doesn't answer or accept, and nothing is sent to it.

/**
 * Returns the phrasing for a situation about handlers. Undefined if it is about something else, or the usual phrasing
 * fits handlers too.
 */
export function handlerPhrasing({ kind, harm, handler, blocked, channel }: Situation): Phrasing | undefined {
  if (kind !== 'obstacle' && harm === 'lost' && handler && !blocked) return phraseGivenUp;
  return handler || channel === handlersChannel ? handlerPhrasingByKind[kind] : undefined;
}

/** Words a situation in which a handler has given up on deliveries. */
const phraseGivenUp: Phrasing = (situation) => [
  [
    `${subjectName(situation)} has given up on ${deliveriesText(situation.failed)}${withError(situation)}${atPlace(situation)}`,
  ],
  [situation.failed === 1 ? 'It failed at ' : 'The first failed at ', startTime(situation), '.'],
];

/**
 * Words a situation in which every run of a handler fails. It leaves out `failures`, which can be a minute behind the
 * table of handlers.
 */
const phraseFailing: Phrasing = (situation) => {
  const { error } = situation;
  return [
    [`${subjectName(situation)} has failed every attempt since `, startTime(situation), atPlace(situation)],
    [
      error === null ? '' : `Last error: ${errorInWords(error)}. `,
      ...deliveryStatusText(situation),
      ...otherProblemsText(situation),
    ],
  ];
};

/** Words a situation in which some deliveries of a handler fail repeatedly. */
const phraseKeepsFailing: Phrasing = (situation) => [
  [`${subjectName(situation)} keeps failing${withError(situation)}${atPlace(situation)}`],
  [...deliveryStatusText(situation), ...otherProblemsText(situation)],
];

/** Returns a headline such as `crm succeeds again` or `7 handlers succeed again`. */
function succeedsAgainText(situation: Situation): string {
  const { handler } = situation;
  return `${handler ? `${handler} succeeds` : `${formatNumber(receiverCount(situation))} handlers succeed`} again`;
}

/** Returns the start of a sentence that says from when to when one or several handlers failed. */
const failedFromText = (situation: Situation): Line => [
  `${situation.handler ? 'It' : 'They'} failed from `,
  ...periodText(situation, ' to '),
];

/** Words a situation in which an attempt of a handler has been running for long. */
const phraseLongAttempt: Phrasing = (situation) => {
  const { handler, harm, until, waiting, running = 0 } = situation;
  const since = startTime(situation);
  const details = [
    running > 1
      ? `${formatNumber(running)} deliveries are running. The first sendTimeout ends at `
      : 'Its sendTimeout ends at ',
    until!,
    waiting > running ? `. ${countText(waiting - running, 'more waits', 'more wait')}.` : '.',
  ];
  return harm === 'late'
    ? [[`${handler} is late`], ['It has been running since ', since, '. ', ...details]]
    : [[`${handler} has been running since `, since], details];
};

/** Words a handler's backlog that a limit or a replay causes, which the situation's `statement` names. */
const phrasePlannedBacklog: Phrasing = ({ statement, waiting, until }) => [
  [statement!.headline],
  [
    joinSentences(statement!.details, `${waitingText(waiting)}.`),
    ...(until ? [' It will be done at about ', until, '.'] : []),
  ],
];

const phraseOverdueTick: Phrasing = ({ handler, since }) => [
  [`${handler} is late`],
  ['its tick of ', since!, ' has not run.'],
  ':',
];

const phraseSkippedTick: Phrasing = ({ handler, since }) => [[`${handler} has skipped its run of `, since!], []];

/** The function that words each kind of situation for handlers, where the usual phrasing doesn't fit them. */
const handlerPhrasingByKind: Partial<Record<Situation['kind'], Phrasing>> = {
  most_fail: (situation) => [
    [`${receiverShareText(situation)} handlers fail${withError(situation)}`],
    [
      'The first has failed since ',
      startTime(situation),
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
    [...failedFromText(situation), '. Run all now, or each runs at its next retry.'],
  ],
  recovered: (situation) => [
    [succeedsAgainText(situation)],
    [...failedFromText(situation), `, and gave up on ${deliveriesText(situation.failed)}.`],
  ],
  behind: (situation) => {
    if (situation.error === tickOverdue) return phraseOverdueTick(situation);
    if (situation.error === tickSkipped) return phraseSkippedTick(situation);
    if (situation.running) return phraseLongAttempt(situation);
    if (situation.statement) return phrasePlannedBacklog(situation);
    return phraseBehind(situation, situation.handler ? `${situation.handler} is` : 'The handlers are', 'runs', 'run');
  },
  paused: (situation) => phrasePaused(situation, situation.handler ? `${situation.handler} has` : 'All handlers have'),
};
