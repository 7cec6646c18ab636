import { handlersChannel, minCrashesToSendAlone } from '../../../../../queue/src';
import { minuteMs } from '../../../../../utils/src';
import type { Facts, WaitingWork } from '../facts/facts';
import { earliest, sumBy } from '../lists';
import { type Finding, isPaused, receiverFields } from './finding';
import { workFields } from './handler-work';

// Findings about handlers that throw nothing, but crash their process or never come to an end.

/** The number of crashes of one delivery that is reported. A single crash may be a deployment that killed a process. */
const minSuspectCrashes = 2;
/** Crashes are over if workers have taken over all interrupted attempts, and none has crashed for this long. */
const crashesOverAfterMs = 3 * minuteMs;

/** Returns the name of the handler, or of the channel if the work has no handler. */
const workName = ({ handler, channel }: WaitingWork): string => handler ?? channel;

/**
 * Reports workers that keep crashing. A crash interrupts everything that its process runs, so the finding lists all
 * those handlers until one stands out.
 */
export function crashFindings(facts: Facts): Finding[] {
  const suspects = crashSuspects(facts).toSorted(likeliestCulpritFirst);
  const minCrashes = facts.areProcessesDying ? 1 : minSuspectCrashes;
  if (suspects.every(({ crashes }) => crashes < minCrashes)) return [];
  const lacksHooks = (work: WaitingWork): boolean =>
    facts.withoutHooks.some(({ channel, handler }) => channel === work.channel && handler === work.handler);
  const culprit = findCulprit(suspects);
  if (culprit) return [culpritFinding(culprit, lacksHooks(culprit))];
  const onlySuspect = suspects.length === 1 ? suspects[0] : undefined;
  return [
    {
      ...crashFields,
      messages: { status: 'pending' },
      ...(onlySuspect && workFields(onlySuspect, 'pending')),
      since: earliest(suspects.map(({ since }) => since)),
      waiting: sumBy(suspects, ({ waiting }) => waiting),
      // The tables can't tell a restart without shutdown hooks from a crash, and six of either fail a delivery.
      reason: { type: 'crashes', suspects: suspects.map(workName), lacksHooks: suspects.some(lacksHooks) },
      actions: ['see'],
    },
  ];
}

/** Sorts work that has never succeeded after a crash first, and then by the number of crashes. */
function likeliestCulpritFirst(a: WaitingWork, b: WaitingWork): number {
  if (a.hasSurvived !== b.hasSurvived) return a.hasSurvived ? 1 : -1;
  return b.crashes - a.crashes;
}

/** Returns the work that causes the crashes, if one of the sorted suspects stands out. */
function findCulprit(suspects: readonly WaitingWork[]): WaitingWork | undefined {
  // Only a delivery that ran alone gets more crashes than this, so it has most likely caused them itself.
  const [first, second] = suspects.filter(({ crashes }) => crashes >= minCrashesToSendAlone);
  if (!first || first.crashes === minCrashesToSendAlone) return undefined;
  const standsOut = !second || second.hasSurvived !== first.hasSurvived || second.crashes === minCrashesToSendAlone;
  return standsOut ? first : undefined;
}

/**
 * Returns the unpaused work that crashes have interrupted, or nothing if the crashes may have ended. Crashes from
 * before an operator paused one suspect say nothing about the others.
 */
function crashSuspects(facts: Facts): WaitingWork[] {
  const crashed = facts.waiting.filter(({ crashes }) => crashes > 0);
  const pauses = facts.pauses.filter(
    ({ channel, lane, actor }) =>
      actor !== null && crashed.some((work) => work.channel === channel && [null, work.handler].includes(lane)),
  );
  const lastPausedAtMs = Math.max(0, ...pauses.map(({ since }) => since.getTime()));
  const isStillCrashing = ({ crashedAt, isInterrupted }: WaitingWork): boolean => {
    const recentFromMs = isInterrupted ? 0 : facts.now.getTime() - crashesOverAfterMs;
    return crashedAt!.getTime() > Math.max(lastPausedAtMs + minuteMs, recentFromMs);
  };
  const suspects = crashed.filter(({ channel, handler }) => !isPaused(facts, channel, handler));
  return suspects.some(isStillCrashing) ? suspects : [];
}

/** The fields that all findings about crashes share. */
const crashFields = { kind: 'not_sending', severity: 'critical', harm: 'at_risk', error: 'crashed' } as const;

/** Returns the finding that blames the crashes on one handler or channel. */
const culpritFinding = (work: WaitingWork, lacksHooks: boolean): Finding => ({
  ...crashFields,
  ...workFields(work, 'pending'),
  since: work.since,
  waiting: work.waiting,
  reason: { type: 'culprit', lacksHooks },
  actions: ['pause', 'see'],
});

/** Reports handlers that trigger each other endlessly, unless one of them is paused. */
export const loopFindings = (facts: Facts): Finding[] =>
  facts.loops
    .filter(({ handlers }) => !handlers.some((handler) => isPaused(facts, handlersChannel, handler)))
    .map(({ handlers, type }) => ({
      kind: 'obstacle',
      severity: 'warning',
      harm: 'at_risk',
      ...receiverFields({ channel: handlersChannel, lane: handlers[0] }),
      reason: { type: 'loop', loop: { handlers, type } },
      messages: { channel: handlersChannel, lane: handlers[0], status: 'pending' },
      actions: ['pause', 'see'],
    }));
