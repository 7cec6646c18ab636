import { delayBounds } from '../../../../monitoring/src';
import { everyChannel, handlersChannel, isHold, isIncoming, pausedAsCopy, pausedByOption } from '../../../../queue/src';
import type { PauseView } from '../../change/pauses';
import type { ChannelFacts, Facts, LaggingFacts, RecoveredFacts } from '../facts/facts';
import {
  checksOmitted,
  dayMs,
  earliest,
  type Finding,
  isSameReceiver,
  justBefore,
  many,
  minuteMs,
  minBacklog,
  sumBy,
} from './finding';
import { channelBacklog, laneBacklog } from './handler-backlog';
import { withRefusedAddressesLast } from './addresses';
import { crashFindings, loopFindings } from './code';
import { failingFindings, decryptionErrors, refusingFindings } from './failing';
import { judgeFormats } from './formats';
import { flagLostAndLateWork } from './harm';
import { plannedFindings } from './planned';
import { mismatchFindings, stoppedWorkersAdvice, unattendedFindings } from './processes';
import { senderFinding } from './senders';
import { stuckFindings, withoutOutages } from './stuck';
import { withOverdueTicks } from './ticks';
import { unansweredFindings } from './unanswered';
import { leftoverRetryFindings, laggingFinding } from './working';
import { type ReceiverKey, type Severity, type Situation, situationKinds } from '../situation';

/** A receiver whose attempts take this long, in ms, is behind because of itself, even if the whole channel is. */
const slow = 1_000;

/** Finds the worst problem, and all others. Pure. */
export function judge(facts: Facts): Situation {
  const sorted = withOverdueTicks(flagLostAndLateWork(problemsOf(facts), facts), facts).toSorted(worstFirst);
  const found = withRefusedAddressesLast(sorted, facts);
  const [worst, ...others] = found.length > 0 ? found : [quiet(facts)];
  const { receiver } = worst!;
  const isOnly =
    found.length === 0 || (others.length === 0 && facts.stumbling.every((each) => receiver && isSameReceiver(receiver, each)));
  const complete = (finding: Finding, further: readonly Situation[]): Situation => ({
    ...nothing,
    ...finding,
    ...withoutScheduled(finding),
    place: placeOf(finding, facts),
    at: facts.now,
    isOnly,
    further,
  });
  return complete(
    worst!,
    others.map((each) => complete(each, [])),
  );
}

/** `waiting` doesn't count scheduled deliveries, so neither its link nor a change of what it selects may include them. */
const withoutScheduled = ({ messages }: Finding): Partial<Finding> =>
  messages?.status === 'pending' && !messages.ids
    ? { messages: { state: ['running', 'due', 'retrying'], ...messages } }
    : {};

const placeOf = ({ channel, handler, error, messages }: Finding, { places }: Facts): string | null =>
  places.find(
    (each) =>
      each.channel === channel && each.handler === handler && each.error === error && each.status === messages?.status,
  )?.place ?? null;

export const nothing = {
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
  problem: null,
  advice: null,
  messages: null,
  cause: null,
  title: null,
  averageMs: null,
  stuck: 0,
  blocked: 0,
  running: 0,
  failures: 0,
  place: null,
} satisfies Partial<Situation>;

const severities: readonly Severity[] = ['critical', 'warning', 'note', 'ok'];
const harms: readonly Situation['harm'][] = ['lost', 'at_risk', 'late', null];
/**
 * The application's own work comes before other receivers, since only its team can repair it. Crashes come before what
 * they cause.
 */
const ranksOf = ({
  severity,
  kind,
  harm = null,
  handler,
  error,
  waiting = 0,
  failed = 0,
  blocked = 0,
}: Finding): number[] => [
  severities.indexOf(severity),
  Number(error === checksOmitted),
  severity === 'warning' ? harms.indexOf(harm) : Number(error !== 'crashed'),
  severity === 'warning' && handler ? 0 : 1,
  situationKinds.indexOf(kind),
  -(waiting + failed + blocked),
];

function worstFirst(a: Finding, b: Finding): number {
  const others = ranksOf(b);
  return ranksOf(a).reduce((order, rank, nth) => order || rank - others[nth]!, 0);
}

function problemsOf(allFacts: Facts): Finding[] {
  const { findings: brokenFormats, otherFacts: facts } = judgeFormats(allFacts);
  const all = facts.pauses.filter(({ channel }) => channel === everyChannel);
  const stored = [...ownPauseFindings(facts), ...facts.senders.map(senderFinding)];
  const isNew = ({ isStored, problem }: Facts['obstacles'][number]): boolean =>
    !isStored && !stored.some((each) => each.problem === problem);
  const crashes = crashFindings(facts);
  const unattended = crashes.length > 0 ? [] : unattendedFindings(facts);
  const planned = plannedFindings(facts);
  // Workers that crash look stopped or slow, and so does a channel with a handler that no process runs. The advice for
  // that would be wrong.
  const isSymptom = ({ kind, channel, receiver }: Finding): boolean =>
    (kind === 'not_sending' || kind === 'behind') &&
    (crashes.length > 0 ||
      unattended.some((each) => each.channel === channel && (!receiver || receiver.lane === each.handler)));
  return [
    ...crashes,
    ...unattended,
    ...mismatchFindings(facts),
    ...loopFindings(facts),
    ...unansweredFindings(facts),
    ...stored,
    ...brokenFormats,
    ...(facts.omitted.length > 0 ? [omittedFinding(facts.omitted)] : []),
    ...facts.obstacles.filter(isNew).map(obstacleFinding),
    ...(all.length > 0 ? [allPaused(all, facts.channels)] : pausedFindings(facts)),
    ...facts.channels
      .filter(({ channel }) => !isIncoming(channel))
      .flatMap((channel) => channelFindings(channel, facts, planned, all.length > 0))
      .filter((each) => !isSymptom(each)),
  ];
}

/**
 * Each receiver gets one explanation for what waits: a pause, stuck deliveries, an outage, its end, its owner's plan,
 * or slowness.
 */
function channelFindings(
  channel: ChannelFacts,
  facts: Facts,
  allPlanned: readonly Finding[],
  isAllPaused: boolean,
): Finding[] {
  const { now } = facts;
  const own = <T extends ReceiverKey>(list: readonly T[], ...explained: (readonly ReceiverKey[])[]): T[] =>
    list.filter(
      (each) => each.channel === channel.channel && !explained.some((some) => some.some((it) => isSameReceiver(it, each))),
    );
  const pauses = own(facts.pauses);
  const paused = pauses.filter(isDeliberate);
  const isStopped = isAllPaused || paused.some(({ lane }) => lane === null);
  const active = <T extends ReceiverKey>(list: readonly T[], ...explained: (readonly ReceiverKey[])[]): T[] =>
    isStopped ? [] : own(list, paused, ...explained);
  // Failures to decrypt have their own line.
  const allStuck = active(facts.stuck).filter(({ error }) => !decryptionErrors.includes(error) || !own(facts.failing).length);
  const stuck = withoutOutages(allStuck, own(facts.failing), now);
  const failing = failingFindings(channel, active(facts.failing, stuck), allStuck, now);
  const planned = active(
    allPlanned.map((finding) => ({ channel: finding.channel!, lane: finding.handler!, finding })),
    facts.failing,
    stuck.filter(({ blocked }) => blocked > 0),
  );
  const back = active(
    facts.back,
    planned,
    stuck.filter(({ hasLeftovers }) => !hasLeftovers),
  );
  const recovered = own(
    facts.recovered,
    stuck.filter(({ failed }) => failed > 0),
  );
  const ofPaused = own(facts.failing).filter((each) => isStopped || paused.some((it) => isSameReceiver(it, each)));
  const mentioned =
    failing.failed +
    sumBy(ofPaused, ({ failedLately }) => failedLately) +
    sumBy([...stuck, ...recovered.filter(({ since }) => now.getTime() - since.getTime() < dayMs)], (it) => it.failed);
  const lost = facts.lost.filter((each) => each.channel === channel.channel);
  const sending = isStopped ? [] : sendingFindings(channel, active(facts.lagging, pauses, back, planned), facts);
  const isAllPlanned =
    planned.length > 0 && channel.due - sumBy(planned, ({ finding }) => finding.waiting!) < minBacklog;
  return [
    ...sending.filter(({ kind, receiver }) => !isAllPlanned || kind !== 'behind' || receiver),
    ...failing.findings,
    ...refusingFindings(channel, active(facts.refusing, stuck), now),
    ...stuckFindings(stuck, now),
    ...planned.map(({ finding }) => finding),
    ...leftoverRetryFindings(back, now),
    ...recovered.map(recoveredFinding),
    ...(channel.failed > sumBy(lost, ({ failed }) => failed) ? failedFinding(channel, mentioned, now) : []),
  ];
}

/** Not the `Retry-After` of a receiver, which ends by itself. */
const isDeliberate = ({ reason }: PauseView): boolean => !isHold(reason);

const obstacleFinding = ({ problem, action, isNote, since }: Facts['obstacles'][number]): Finding => ({
  kind: 'obstacle',
  severity: isNote ? 'note' : 'critical',
  since,
  problem,
  advice: action,
  actions: [],
});

/** A warning, so that the first line never says that all is well without having looked. */
const omittedFinding = (checks: readonly string[]): Finding => ({
  kind: 'obstacle',
  severity: 'warning',
  error: checksOmitted,
  problem: `Not everything could be checked.\nThe database took too long to look for ${new Intl.ListFormat('en').format(checks)}.`,
  advice: 'If this lasts, look for locks and long queries in pg_stat_activity.',
  actions: ['reload'],
});

function allPaused(pauses: readonly PauseView[], channels: readonly ChannelFacts[]): Finding {
  const reasons = pauses.map(({ reason }) => reason);
  const why = reasons.includes(pausedAsCopy)
    ? 'This database is a copy, such as a restored dump.'
    : reasons.includes(pausedByOption)
      ? 'The option paused is on.'
      : null;
  return {
    kind: 'all_paused',
    severity: 'critical',
    channel: everyChannel,
    since: pauses[0]!.since,
    until: pauses.every(({ until }) => until)
      ? new Date(Math.max(...pauses.map(({ until }) => until!.getTime())))
      : null,
    pausedBy: pauses.find(({ actor }) => actor)?.actor ?? null,
    problem: why,
    advice: why && 'Resume only if it may send to real receivers.',
    waiting: sumBy(channels, ({ waiting }) => waiting),
    messages: { status: 'pending' },
    actions: ['resume'],
  };
}

/** One for each problem: a relay that rejects the login stops all channels of email. */
function ownPauseFindings({ ownPauses, channels }: Facts): Finding[] {
  const described = ownPauses.filter(({ problem }) => problem !== null);
  return [...new Set(described.map(({ problem }) => problem))].map((problem) => {
    const pauses = described.filter((each) => each.problem === problem);
    const paused = channels.filter(({ channel }) => pauses.some((each) => each.channel === channel));
    const only = pauses.length === 1 ? { channel: pauses[0]!.channel } : {};
    return {
      kind: 'obstacle',
      severity: 'critical',
      ...only,
      since: earliest(pauses.map(({ since }) => since)),
      error: pauses[0]!.reason,
      problem,
      advice: pauses[0]!.advice,
      waiting: sumBy(paused, ({ waiting }) => waiting),
      messages: { ...only, status: 'pending' },
      actions: ['see'],
    };
  });
}

function pausedFindings({ pauses, ownPauses, channels, failing }: Facts): Finding[] {
  const isDescribed = ({ channel, reason }: PauseView): boolean =>
    ownPauses.some((each) => each.channel === channel && each.reason === reason && each.problem !== null);
  return pauses
    .filter((pause) => isDeliberate(pause) && !isDescribed(pause))
    .map((pause) => {
      const { channel, lane, since, until, actor, reason } = pause;
      const waiting = lane === null ? channels.find((each) => each.channel === channel)?.waiting : pause.waiting;
      const fails = failing.some((each) => each.channel === channel && each.lane === lane);
      return {
        kind: 'paused',
        severity: lane === null && reason !== 'operator' ? 'critical' : 'note',
        channel,
        receiver: lane === null ? null : { channel, lane, name: lane },
        since,
        until,
        pausedBy: actor,
        problem: reason === 'operator' ? null : `The channel paused itself (${reason}).`,
        waiting: waiting ?? 0,
        messages: { channel, status: 'pending', ...(lane === null ? {} : { lane }) },
        actions: fails ? ['send_one', 'resume'] : ['resume', 'see'],
      };
    });
}

/** Whether the workers keep up, or single receivers don't. */
function sendingFindings(facts: ChannelFacts, lagging: readonly LaggingFacts[], all: Facts): Finding[] {
  const { channel, overdue, isSending, due, waiting } = facts;
  const common = { channel, waiting, messages: { channel, status: 'pending' } as const };
  if (overdue >= minuteMs / 2 && !isSending) {
    if (overdue < minuteMs) return [];
    const since = new Date(all.now.getTime() - overdue);
    return [
      {
        ...common,
        kind: 'not_sending',
        severity: 'critical',
        since,
        advice: stoppedWorkersAdvice(channel === handlersChannel),
        actions: ['see'],
      },
    ];
  }
  const backlog = channelBacklog(facts, all);
  const lags = (each: LaggingFacts): Finding => ({
    ...laggingFinding(each),
    backlog: laneBacklog(each, facts, all),
  });
  if (overdue < minuteMs / 2 && (lagging.length < many || due === 0)) return lagging.slice(0, many).map(lags);
  // If some are not due, those are mostly retries.
  const messages = { ...common.messages, ...(due < waiting && { state: ['running', 'due'] as const }) };
  const causes = lagging.filter(({ averageMs }) => (averageMs ?? 0) >= slow).slice(0, many - 1);
  return [
    ...causes.map(lags),
    { ...common, kind: 'behind', severity: 'warning', waiting: due, backlog, messages, actions: ['see'] },
  ];
}

/** Dates have ms, the tables µs. */
const justAfter = (time: Date): Date => new Date(time.getTime() + 1);

function recoveredFinding(facts: RecoveredFacts): Finding {
  const { channel, lane, receivers, since, until, error, errorsDiffer, failed } = facts;
  const isOne = receivers === 1;
  return {
    kind: 'recovered',
    severity: 'warning',
    channel,
    receiver: isOne ? { channel, lane, name: lane ?? channel } : null,
    since,
    until,
    error,
    sameError: !errorsDiffer,
    failed,
    receivers: { count: receivers, of: receivers },
    messages: {
      channel,
      status: 'failed',
      from: justBefore(since),
      until: justAfter(until),
      ...(lane === null ? {} : { lane }),
    },
    actions: ['retry_all', 'see'],
  };
}

/** Failures of the last day at customers' receivers that no other finding mentions. */
function failedFinding({ channel, failedLately }: ChannelFacts, mentioned: number, now: Date): Finding[] {
  if (failedLately <= mentioned) return [];
  const since = new Date(now.getTime() - dayMs);
  const messages = { channel, status: 'failed', from: since } as const;
  return [
    { kind: 'failed', severity: 'note', channel, since, failed: failedLately, messages, actions: ['see', 'retry_all'] },
  ];
}

function quiet({ channels }: Facts): Finding {
  const delivered = sumBy(channels, ({ minutes }) => sumBy(minutes, ({ succeeded }) => succeeded));
  const delays = delayBounds.map((_, bucket) =>
    sumBy(channels, ({ minutes }) => sumBy(minutes, (each) => each.delays?.[bucket] ?? 0)),
  );
  let sum = 0;
  const half = delays.findIndex((count) => (sum += count) * 2 >= delivered);
  const waiting = sumBy(channels, (each) => each.waiting);
  const failed = sumBy(channels, (each) => each.failed);
  const isNew = delivered + waiting + failed === 0 && channels.every(({ isEmpty }) => isEmpty);
  return {
    kind: isNew ? 'nothing_yet' : 'fine',
    severity: 'ok',
    waiting,
    failed,
    lastHour: { delivered, halfWithinMs: delivered === 0 || half < 0 ? null : delayBounds[half]! },
    actions: [],
  };
}
