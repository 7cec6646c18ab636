import { handlersChannel, shutdownHooksAdvice } from '../../../../queue/src';
import type { Facts, WaitingWork } from '../facts/facts';
import { about, earliest, type Finding, isPaused, minute, sumOf } from './finding';
import { loopLength } from '../facts/loops.sql';
import { aboutWork } from '../facts/own-work';

// Findings about handlers that throw nothing, but crash their process or never come to an end.

/** A single crash may be a deployment that killed a process. */
const suspectFrom = 2;
/** After three crashes a delivery runs alone, so the fourth is most likely its own. */
const aloneFrom = 3;
/** Crashes are over if workers have taken over all interrupted attempts, and none has crashed for this long, in ms. */
const overAfter = 3 * minute;

const nameOf = ({ handler, channel }: WaitingWork): string => handler ?? channel;
const listOf = (names: readonly string[]): string => new Intl.ListFormat('en').format(new Set(names));

/** A crash interrupts everything that its process runs, so all those handlers are listed until one stands out. */
export function crashFindings(facts: Facts): Finding[] {
  const suspects = suspectsOf(facts).toSorted(
    (a, b) => Number(a.hasSurvived) - Number(b.hasSurvived) || b.crashes - a.crashes,
  );
  if (suspects.every(({ crashes }) => crashes < (facts.areProcessesDying ? 1 : suspectFrom))) return [];
  // Another handler's crash can also hit a delivery that waits to run alone, so the count alone proves nothing.
  const [first, second] = suspects.filter(({ crashes }) => crashes >= aloneFrom);
  const standsOut =
    first &&
    first.crashes > aloneFrom &&
    (!second || second.hasSurvived !== first.hasSurvived || second.crashes === aloneFrom);
  const lacksHooks = (work: WaitingWork): boolean =>
    facts.withoutHooks.some(({ channel, handler }) => channel === work.channel && handler === work.handler);
  if (standsOut) return [culpritFinding(first, lacksHooks(first))];
  return [
    {
      ...crash,
      messages: { status: 'pending' },
      ...(suspects.length === 1 && aboutWork(suspects[0]!, 'pending')),
      since: earliest(suspects.map(({ since }) => since)),
      waiting: sumOf(suspects, ({ waiting }) => waiting),
      ...(suspects.some(lacksHooks) ? restartWords(suspects) : crashWords(suspects)),
      actions: ['see'],
    },
  ];
}

type Words = Pick<Finding, 'problem' | 'advice'>;

const crashWords = (suspects: readonly WaitingWork[]): Words => ({
  problem: `Workers keep crashing while they run ${listOf(suspects.map(nameOf))}.`,
  advice:
    'Look in the log of the workers for the cause, such as a lack of memory. To find out what is at fault, ' +
    (suspects.length === 1
      ? 'pause it and see whether the crashes end.'
      : 'pause these and resume them one at a time.'),
});

/** The tables can't tell such a restart from a crash, and six of either fail a delivery. So both are equally severe. */
const restartWords = (suspects: readonly WaitingWork[]): Words => ({
  problem: `Workers without shutdown hooks were restarted, or crashed, while they ran ${listOf(suspects.map(nameOf))}.`,
  advice: `${shutdownHooksAdvice} If there were no restarts, look in the log of the workers for the cause.`,
});

/** None if the crashes have ended, or may have: those from before a suspect was paused say nothing about the others. */
function suspectsOf(facts: Facts): WaitingWork[] {
  const crashed = facts.waiting.filter(({ crashes }) => crashes > 0);
  const pauses = facts.pauses.filter(
    ({ channel, lane, actor }) =>
      actor !== null && crashed.some((each) => each.channel === channel && [null, each.handler].includes(lane)),
  );
  const pausedAt = Math.max(0, ...pauses.map(({ since }) => since.getTime()));
  const goesOn = ({ crashedAt, isInterrupted }: WaitingWork): boolean =>
    crashedAt!.getTime() > Math.max(pausedAt + minute, isInterrupted ? 0 : facts.now.getTime() - overAfter);
  const suspects = crashed.filter(({ channel, handler }) => !isPaused(facts, channel, handler));
  return suspects.some(goesOn) ? suspects : [];
}

const crash = { kind: 'not_sending', severity: 'critical', harm: 'at_risk', error: 'crashed' } as const;

const culpritFinding = (work: WaitingWork, lacksHooks: boolean): Finding => ({
  ...crash,
  ...aboutWork(work, 'pending'),
  since: work.since,
  waiting: work.waiting,
  problem: `${nameOf(work)} crashes its process${lacksHooks ? ', or restarts keep interrupting it' : ''}. That also interrupts all other work.`,
  advice:
    (lacksHooks ? `${shutdownHooksAdvice} If there were no restarts, the crashes are real. ` : '') +
    `Pause ${work.channel === handlersChannel ? 'it' : work.channel}, look in the log for the cause, such as a lack of memory, and resume it after the fix.`,
  actions: ['pause', 'see'],
});

export const loopFindings = (facts: Facts): Finding[] =>
  facts.loops
    .filter(({ handlers }) => !handlers.some((handler) => isPaused(facts, handlersChannel, handler)))
    .map(({ handlers, type }) => ({
      kind: 'obstacle',
      severity: 'warning',
      harm: 'at_risk',
      ...about({ channel: handlersChannel, lane: handlers[0]! }),
      problem:
        `${listOf(handlers)} ${handlers.length === 1 ? 'keeps triggering itself' : 'keep triggering each other'}. ` +
        `For over ${loopLength.toLocaleString('en-US')} runs in a row, each run has recorded the event of the next (${type}).`,
      advice: `Unless that is intended, pause ${handlers[0]}, give it a condition to stop, and resume it.`,
      messages: { channel: handlersChannel, lane: handlers[0]!, status: 'pending' },
      actions: ['pause', 'see'],
    }));
