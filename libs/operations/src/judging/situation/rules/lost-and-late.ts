// Harm decides, and causes explain. This rule asks of each handler only whether work was given up, and how long the
// oldest has waited. The other rules only add an explanation, so a cause that none of them knows still raises the
// alert.
import { causeOf, isRelayError } from '../../../../../monitoring/src';
import { emailHandlersChannel, everyChannel, hasHandlers, isHold, preparedOf } from '../../../../../queue/src';
import type { Facts, LostWork, WaitingWork, Work } from '../facts/facts';
import { earliest, sumBy } from '../lists';
import type { Finding } from './finding';
import { isLate, partsSelectedWith, usesAllSeats, workFields } from './handler-work';
import { isRelayOutage } from '../../../built-in-channels/judging/relay-outages';

/**
 * Makes the application's work at least a warning if it was given up or is late, regardless of the cause. A finding
 * that names the cause lends its reason. Work without such a finding gets a new one.
 */
export function flagLostAndLateWork(causes: readonly Finding[], facts: Facts): Finding[] {
  let findings: Finding[] = causes.map((finding) => ({ handler: affectedHandler(finding, facts), ...finding }));
  const lost = facts.lost.flatMap((work) => mergeWithIncoming(work, facts.lost));
  for (const work of lost) findings = flagLostWork(findings, work);
  const late = facts.waiting.filter((work) => isLate(work, facts.now));
  for (const work of late) findings = flagLateWork(findings, work, facts);
  return findings;
}

/** Replaces the findings about the failed deliveries of this work by one whose harm is `lost`. */
function flagLostWork(findings: readonly Finding[], work: LostWork): Finding[] {
  const related = findings.filter(
    (finding) =>
      !finding.harm &&
      concernsWork(finding, work) &&
      finding.messages?.status === 'failed' &&
      finding.messages.channel === work.channel,
  );
  const covering = related.find(({ failed = 0 }) => failed >= work.failed);
  const superseded = related.filter(({ blocked }) => !blocked && work.handler !== null);
  const lost = lostFinding(work);
  // A handler's "outage" is often only a few events that it can't handle, so its line says what was lost instead.
  const isSuperseded = covering !== undefined && superseded.includes(covering);
  const replacement = isSuperseded ? { ...covering, ...lost, kind: covering.kind } : (covering ?? lost);
  return replaceWithWarning(findings, [covering, ...superseded], { ...replacement, harm: 'lost' });
}

/** Gives the harm `late` to the finding that best explains why this work waits, or adds such a finding. */
function flagLateWork(findings: Finding[], work: WaitingWork, facts: Facts): Finding[] {
  const causes = findings.filter(
    (finding) =>
      waitsForRelay(work, finding) ||
      (concernsWork(finding, work) && (finding.messages?.status === 'pending' || finding.blocked)),
  );
  // A warning that the backlog takes too long explains more than a few stuck deliveries beside it.
  const cause = causes.find(explainsBacklog) ?? causes[0];
  if (cause?.harm === 'lost') return findings;
  const replacement = cause ?? lateFinding(work, facts, findings);
  const isAtLimit = facts.waiting.some((each) => each.handler === replacement.handler && usesAllSeats(each));
  return replaceWithWarning(findings, [cause], { ...replacement, harm: 'late', usesAllSeats: isAtLimit });
}

/** Whether a finding knows why a backlog takes too long. */
const explainsBacklog = ({ kind, reason }: Finding): boolean =>
  kind === 'behind' && reason !== undefined && (reason.type !== 'planned_backlog' || reason.overrun !== null);

/**
 * Whether the outage of the relay in this finding stands for a handler's late emails. A handler that sets `lateAfter`
 * has asked for a separate warning.
 */
const waitsForRelay = ({ channel, error, plan }: WaitingWork, finding: Finding): boolean =>
  isRelayOutage(finding) && isRelayError(channel, error) && (plan?.lateAfter ?? null) === null;

/** Removes the `replaced` findings, and appends their replacement with a severity of at least `warning`. */
function replaceWithWarning(
  findings: readonly Finding[],
  replaced: readonly (Finding | undefined)[],
  replacement: Finding,
): Finding[] {
  const severity = replacement.severity === 'critical' ? 'critical' : 'warning';
  return [...findings.filter((finding) => !replaced.includes(finding)), { ...replacement, severity }];
}

/**
 * Merges the prepared and the incoming deliveries that a handler has lost, because its list shows both.
 *
 * @returns the merged work if `work` is the largest part, and otherwise nothing
 */
function mergeWithIncoming(work: LostWork, all: readonly LostWork[]): LostWork[] {
  const parts = partsSelectedWith(work, all).toSorted((a, b) => b.failed - a.failed);
  if (parts[0] !== work) return [];
  const sameError = parts.every((part) => part.sameError && part.error === work.error);
  const failed = sumBy(parts, (part) => part.failed);
  const since = earliest(parts.map((part) => part.since))!;
  return [{ ...work, sameError, failed, since }];
}

/** Whether a finding is about this work. */
function concernsWork({ kind, channel, handler, receiver, receivers }: Finding, work: Work): boolean {
  if (channel !== preparedOf(work.channel) || handler !== work.handler) return false;
  if (handler !== null) return true;
  if (receiver) return receiver.lane === null;
  // Findings about several receivers, and a channel's note about failures, are about customers.
  return !receivers && kind !== 'failed';
}

/**
 * Returns the name of the handler that a finding about a receiver concerns. For a receiver without a lane, an error in
 * the code is attributed to a handler only if no other has it.
 */
function affectedHandler({ receiver, error, cause, messages }: Finding, { lost, waiting }: Facts): string | null {
  if (!receiver || !hasHandlers(receiver.channel)) return null;
  if (receiver.lane !== null || cause !== 'other') return receiver.lane;
  const works: readonly Work[] = messages?.status === 'failed' ? lost : waiting;
  const [first, second] = works.filter((work) => work.channel === emailHandlersChannel && work.error === error);
  return first && !second ? first.handler : null;
}

/** Returns the `error` of some work and its `cause`, as fields of a finding. */
const errorFields = ({ error }: Work): Partial<Finding> => ({ error, cause: error === null ? null : causeOf(error) });

/** Returns the warning about deliveries that the application has given up. */
const lostFinding = (work: LostWork): Finding => ({
  kind: 'failed',
  severity: 'warning',
  ...workFields(work, 'failed'),
  ...errorFields(work),
  since: work.since,
  sameError: work.sameError,
  failed: work.failed,
  ...(work.areReplacedTicks ? { actions: ['see'], areReplacedTicks: true } : { actions: ['see', 'retry_all'] }),
});

/** Returns the warning about late work that no other finding explains. Its reason may be a pause. */
function lateFinding(work: WaitingWork, { pauses, now, waiting: all }: Facts, others: readonly Finding[]): Finding {
  const { since, next } = work;
  const late: Finding = {
    kind: 'behind',
    severity: 'warning',
    ...workFields(work, 'pending'),
    since,
    waiting: sumBy(partsSelectedWith(work, all), ({ waiting }) => waiting),
    actions: ['see'],
  };
  const pause = pauses.find(
    ({ channel, lane, reason }) =>
      lane === null && !isHold(reason) && [everyChannel, preparedOf(work.channel)].includes(channel),
  );
  if (pause) {
    const reason = { type: 'waits_for_pause', channel: pause.channel } as const;
    const canResume = pause.reason === 'operator' && pause.channel !== everyChannel;
    return { ...late, reason, ...(canResume && { receiver: null, actions: ['resume', 'see'] }) };
  }
  const stopsWork = ({ severity, kind, channel, handler, error }: Finding): boolean => {
    if (severity !== 'critical' || kind === 'sender_fails') return false;
    const affectsWholeChannel = !handler && (channel ?? work.channel) === work.channel;
    return error === 'crashed' || affectsWholeChannel;
  };
  if (others.some(stopsWork)) return { ...late, reason: { type: 'waits_for_critical' } };
  if (next === null || next <= now) return { ...late, ...errorFields(work) };
  const postponed = work.error === null && ({ reason: { type: 'postponed' } } as const);
  return { ...late, ...errorFields(work), nextAttemptAt: next, ...postponed, actions: ['see', 'send_all'] };
}
