import { handlersChannel, shutdownHooksAdvice } from '../../../../queue/src';
import type { Facts, WaitingWork } from '../facts/facts';
import { receiverFields, earliest, type Finding, isPaused, minuteMs, sumBy } from './finding';
import { minLoopLength } from '../facts/loops.sql';
import { workFields } from '../facts/own-work';

// Findings about handlers that throw nothing, but crash their process or never come to an end.

/** A single crash may be a deployment that killed a process. */
const minSuspectCrashes = 2;
/** After three crashes a delivery runs alone, so the fourth is most likely its own. */
const crashesBeforeIsolation = 3;
/** Crashes are over if workers have taken over all interrupted attempts, and none has crashed for this long, in ms. */
const crashesOverAfterMs = 3 * minuteMs;

const workName = ({ handler, channel }: WaitingWork): string => handler ?? channel;
const formatList = (names: readonly string[]): string => new Intl.ListFormat('en').format(new Set(names));

/** A crash interrupts everything that its process runs, so all those handlers are listed until one stands out. */
export function crashFindings(facts: Facts): Finding[] {
  const suspects = crashSuspects(facts).toSorted(
    (a, b) => Number(a.hasSurvived) - Number(b.hasSurvived) || b.crashes - a.crashes,
  );
  if (suspects.every(({ crashes }) => crashes < (facts.areProcessesDying ? 1 : minSuspectCrashes))) return [];
  // Another handler's crash can also hit a delivery that waits to run alone, so the count alone proves nothing.
  const [first, second] = suspects.filter(({ crashes }) => crashes >= crashesBeforeIsolation);
  const standsOut =
    first &&
    first.crashes > crashesBeforeIsolation &&
    (!second || second.hasSurvived !== first.hasSurvived || second.crashes === crashesBeforeIsolation);
  const lacksHooks = (work: WaitingWork): boolean =>
    facts.withoutHooks.some(({ channel, handler }) => channel === work.channel && handler === work.handler);
  if (standsOut) return [culpritFinding(first, lacksHooks(first))];
  return [
    {
      ...crashFields,
      messages: { status: 'pending' },
      ...(suspects.length === 1 && workFields(suspects[0]!, 'pending')),
      since: earliest(suspects.map(({ since }) => since)),
      waiting: sumBy(suspects, ({ waiting }) => waiting),
      ...(suspects.some(lacksHooks) ? restartText(suspects) : crashText(suspects)),
      actions: ['see'],
    },
  ];
}

type FindingText = Pick<Finding, 'problem' | 'advice'>;

const crashText = (suspects: readonly WaitingWork[]): FindingText => ({
  problem: `Workers keep crashing while they run ${formatList(suspects.map(workName))}.`,
  advice:
    'Look in the log of the workers for the cause, such as a lack of memory. To find out what is at fault, ' +
    (suspects.length === 1
      ? 'pause it and see whether the crashes end.'
      : 'pause these and resume them one at a time.'),
});

/** The tables can't tell such a restart from a crash, and six of either fail a delivery. So both are equally severe. */
const restartText = (suspects: readonly WaitingWork[]): FindingText => ({
  problem: `Workers without shutdown hooks were restarted, or crashed, while they ran ${formatList(suspects.map(workName))}.`,
  advice: `${shutdownHooksAdvice} If there were no restarts, look in the log of the workers for the cause.`,
});

/** None if the crashes have ended, or may have: those from before a suspect was paused say nothing about the others. */
function crashSuspects(facts: Facts): WaitingWork[] {
  const crashed = facts.waiting.filter(({ crashes }) => crashes > 0);
  const pauses = facts.pauses.filter(
    ({ channel, lane, actor }) =>
      actor !== null && crashed.some((work) => work.channel === channel && [null, work.handler].includes(lane)),
  );
  const pausedAt = Math.max(0, ...pauses.map(({ since }) => since.getTime()));
  const goesOn = ({ crashedAt, isInterrupted }: WaitingWork): boolean =>
    crashedAt!.getTime() > Math.max(pausedAt + minuteMs, isInterrupted ? 0 : facts.now.getTime() - crashesOverAfterMs);
  const suspects = crashed.filter(({ channel, handler }) => !isPaused(facts, channel, handler));
  return suspects.some(goesOn) ? suspects : [];
}

const crashFields = { kind: 'not_sending', severity: 'critical', harm: 'at_risk', error: 'crashed' } as const;

const culpritFinding = (work: WaitingWork, lacksHooks: boolean): Finding => ({
  ...crashFields,
  ...workFields(work, 'pending'),
  since: work.since,
  waiting: work.waiting,
  problem: `${workName(work)} crashes its process${lacksHooks ? ', or restarts keep interrupting it' : ''}. That also interrupts all other work.`,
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
      ...receiverFields({ channel: handlersChannel, lane: handlers[0]! }),
      problem:
        `${formatList(handlers)} ${handlers.length === 1 ? 'keeps triggering itself' : 'keep triggering each other'}. ` +
        `For over ${minLoopLength.toLocaleString('en-US')} runs in a row, each run has recorded the event of the next (${type}).`,
      advice: `Unless that is intended, pause ${handlers[0]}, give it a condition to stop, and resume it.`,
      messages: { channel: handlersChannel, lane: handlers[0]!, status: 'pending' },
      actions: ['pause', 'see'],
    }));
