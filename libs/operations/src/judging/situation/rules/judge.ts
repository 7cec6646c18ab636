import { everyChannel, isIncoming, preparedOf } from '../../../../../queue/src';
import type { Facts, RetryFacts } from '../facts/facts';
import { isNonEmpty, sumBy } from '../lists';
import { withRefusedAddressesLast } from '../../../built-in-channels/judging/refused-addresses';
import { allClearFinding } from './all-clear';
import { channelFindings } from './channel';
import { crashFindings, loopFindings } from './crashes-and-loops';
import { checksOmitted, type Finding, isSameReceiver, type Judgement } from './finding';
import { judgeWebhookFaults } from '../../../built-in-channels/judging/webhook-faults';
import { flagLostAndLateWork } from './lost-and-late';
import { allPausedFinding, pauseFindings, selfPauseFindings } from './pauses';
import { findPacedWaits } from './paced-receivers';
import { markPastProblems } from './past-problems';
import { findPlannedWaits } from './planned-waits';
import { mismatchFindings, unattendedFindings } from './missing-workers';
import { worstFirst } from './ranking';
import { senderFinding } from './senders';
import { eventScheduleFindings } from './event-schedules';
import { withOverdueTicks } from './overdue-ticks';
import { expiredEmailFindings, lostCopyFindings, unansweredFindings } from '../../../built-in-channels/judging/emails';

/** Applies all rules to the facts, and returns the worst problem with all others in `further`. It is pure. */
export function judge(facts: Facts): Judgement {
  const causes = findCauses(facts);
  const withHarm = flagLostAndLateWork(causes, facts);
  const sorted = markPastProblems(withOverdueTicks(withHarm, facts), facts).toSorted(worstFirst);
  const findings = withRefusedAddressesLast(sorted, facts);
  const [worst = allClearFinding(facts), ...others] = findings;
  const { receiver } = worst;
  const isAnotherFailing = facts.newlyFailing.some((other) => !receiver || !isSameReceiver(receiver, other));
  const isOnly = findings.length === 0 || (others.length === 0 && !isAnotherFailing && coversRetries(worst, facts));
  const toJudgement = (finding: Finding, further: readonly Judgement[]): Judgement => ({
    ...situationDefaults,
    ...finding,
    ...excludeScheduled(finding),
    place: findErrorPlace(finding, facts),
    at: facts.now,
    isOnly,
    further,
  });
  const further = others.map((finding) => toJudgement(finding, []));
  return toJudgement(worst, further);
}

/** Whether a finding is known to count all deliveries that are being retried. */
function coversRetries({ channel, receiver, waiting = 0 }: Finding, { retries, lacksRetries }: Facts): boolean {
  const isOfFinding = (each: RetryFacts): boolean =>
    preparedOf(each.channel) === channel && (!receiver?.lane || each.lane === receiver.lane);
  return !lacksRetries && retries.every(isOfFinding) && sumBy(retries, ({ count }) => count) <= waiting;
}

/** The values of the fields of a situation that its finding doesn't set. */
export const situationDefaults = {
  harm: null,
  handler: null,
  channel: null,
  receiver: null,
  since: null,
  until: null,
  error: null,
  sameError: true,
  waiting: 0,
  failed: 0,
  nextAttemptAt: null,
  firstExpiryAt: null,
  isSafe: false,
  receivers: null,
  backlog: null,
  lastHour: null,
  pausedBy: null,
  messages: null,
  cause: null,
  title: null,
  averageMs: null,
  stuck: 0,
  blocked: 0,
  running: 0,
  failures: 0,
  place: null,
} satisfies Partial<Judgement>;

/** Applies the rules that each recognise one cause. Findings of equal rank keep the order of this list. */
function findCauses(allFacts: Facts): Finding[] {
  const { findings: webhookFaults, otherFacts: facts } = judgeWebhookFaults(allFacts);
  const globalPauses = facts.pauses.filter(({ channel }) => channel === everyChannel);
  const storedProblems = [...selfPauseFindings(facts), ...facts.senders.map(senderFinding)];
  const storedTexts = new Set([...facts.ownPauses, ...facts.senders].map(({ problem }) => problem));
  const localObstacles = facts.obstacles.filter(({ isStored, problem }) => !isStored && !storedTexts.has(problem));
  const crashes = crashFindings(facts);
  const unattended = crashes.length > 0 ? [] : unattendedFindings(facts);
  const handlerWaits = findPlannedWaits(facts);
  const plannedWaits = [...handlerWaits, ...findPacedWaits(facts, handlerWaits)];
  // Workers that crash look stopped or slow, and so does a channel with a handler that no process runs. The advice for
  // stopped or slow workers would be wrong in both cases.
  const isSymptom = ({ kind, channel, receiver }: Finding): boolean => {
    if (kind !== 'not_sending' && kind !== 'behind') return false;
    if (crashes.length > 0) return true;
    return unattended.some((cause) => cause.channel === channel && (!receiver || receiver.lane === cause.handler));
  };
  return [
    ...crashes,
    ...unattended,
    ...mismatchFindings(facts),
    ...loopFindings(facts),
    ...eventScheduleFindings(facts),
    ...unansweredFindings(facts),
    ...storedProblems,
    ...webhookFaults,
    ...(facts.omitted.length > 0 ? [omittedChecksFinding(facts.omitted)] : []),
    ...localObstacles.map(obstacleFinding),
    ...(isNonEmpty(globalPauses) ? [allPausedFinding(globalPauses, facts.channels)] : pauseFindings(facts)),
    ...facts.channels
      .filter(({ channel }) => !isIncoming(channel))
      .flatMap((channel) => channelFindings(channel, facts, plannedWaits, globalPauses.length > 0))
      .filter((finding) => !isSymptom(finding)),
    ...expiredEmailFindings(facts),
    ...lostCopyFindings(facts),
  ];
}

/**
 * Narrows a finding's `messages` to the deliveries that are not scheduled for later. `waiting` doesn't count those, so
 * neither the finding's link nor its actions may include them.
 */
function excludeScheduled({ messages }: Finding): Partial<Finding> {
  if (messages?.status !== 'pending' || messages.ids) return {};
  return { messages: { state: ['running', 'due', 'retrying'], ...messages } };
}

/** Returns the place in the code where the finding's handler throws its error, if that is known. */
function findErrorPlace({ channel, handler, error, messages }: Finding, { errorPlaces }: Facts): string | null {
  const match = errorPlaces.find(
    (row) =>
      row.channel === channel && row.handler === handler && row.error === error && row.status === messages?.status,
  );
  return match?.place ?? null;
}

/** Turns an obstacle that only this process knows, such as a missing setting, into a finding. */
const obstacleFinding = ({ problem, action, isNote, since }: Facts['obstacles'][number]): Finding => ({
  kind: 'obstacle',
  severity: isNote ? 'note' : 'critical',
  since,
  reason: { type: 'reported', problem, action },
  actions: [],
});

/** Warns about checks that timed out, so that the first line never says that all is well without having checked. */
const omittedChecksFinding = (checks: readonly string[]): Finding => ({
  kind: 'obstacle',
  severity: 'warning',
  error: checksOmitted,
  reason: { type: 'checks_omitted', checks },
  actions: ['reload'],
});
