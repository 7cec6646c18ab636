import { causeOf, isRefusedAddress } from '../../../../monitoring/src';
import {
  emailHandlersChannel,
  everyChannel,
  handlersChannel,
  hasHandlers,
  isHold,
  preparedOf,
} from '../../../../queue/src';
import type { Facts, LostWork, WaitingWork, Work } from '../facts/facts';
import { earliest, type Finding, sumBy } from './finding';
import { workFields, isLate, selectedWith, usesAllSeats } from '../facts/own-work';

/**
 * The application's own work is at least a warning if it was given up or is late, regardless of the cause. It reuses
 * the text of a finding that names the cause. Without one, the harm gets a separate line.
 */
export function flagLostAndLateWork(explanations: readonly Finding[], facts: Facts): Finding[] {
  let found = explanations.map((each) => ({ handler: affectedHandler(each, facts), ...each })) as Finding[];
  const replace = (old: readonly (Finding | undefined)[], by: Finding): void => {
    const severity = by.severity === 'critical' ? 'critical' : 'warning';
    found = [...found.filter((each) => !old.includes(each)), { ...by, severity }];
  };
  for (const work of facts.lost.flatMap((each) => mergeWithIncoming(each, facts.lost))) {
    const told = found.filter(
      (each) =>
        !each.harm &&
        concernsWork(each, work) &&
        each.messages?.status === 'failed' &&
        each.messages.channel === work.channel,
    );
    const whole = told.find(({ failed = 0 }) => failed >= work.failed);
    const partial = told.filter(({ blocked }) => !blocked && work.handler !== null);
    const lost = lostFinding(work);
    // A handler's "outage" is often only a few events that it can't handle, so its line says what was lost instead.
    const line = whole && partial.includes(whole) ? { ...whole, ...lost, kind: whole.kind } : (whole ?? lost);
    replace([whole, ...partial], { ...line, harm: 'lost' });
  }
  for (const work of facts.waiting.filter((each) => isLate(each, facts.now))) {
    const causes = found.filter((each) => concernsWork(each, work) && (each.messages?.status === 'pending' || each.blocked));
    // A queue whose own warning says that it takes too long explains more than a few stuck deliveries beside it.
    const told = causes.find(({ kind, advice }) => kind === 'behind' && advice) ?? causes[0];
    if (told?.harm !== 'lost') replace([told], { ...(told ?? lateFinding(work, facts, found)), harm: 'late' });
  }
  return found.map((each) => ({ ...each, advice: each.advice ?? defaultAdvice(each, facts) }));
}

/** One for a handler's prepared and incoming deliveries, because its list has both. */
function mergeWithIncoming(work: LostWork, all: readonly LostWork[]): LostWork[] {
  const parts = selectedWith(work, all).toSorted((a, b) => b.failed - a.failed);
  if (parts[0] !== work) return [];
  const sameError = parts.every((each) => each.sameError && each.error === work.error);
  return [
    {
      ...work,
      sameError,
      failed: sumBy(parts, ({ failed }) => failed),
      since: earliest(parts.map(({ since }) => since))!,
    },
  ];
}

/** A channel's note about failures, and findings about several receivers, are about customers. */
const concernsWork = ({ kind, channel, handler, receiver, receivers }: Finding, work: Work): boolean =>
  channel === preparedOf(work.channel) &&
  handler === work.handler &&
  (handler !== null || (receiver ? receiver.lane === null : !receivers && kind !== 'failed'));

/**
 * The emails that older releases record without a lane share one receiver. An error in code is about one handler if no
 * other has it.
 */
function affectedHandler({ receiver, error, cause, messages }: Finding, { lost, waiting }: Facts): string | null {
  if (!receiver || !hasHandlers(receiver.channel)) return null;
  if (receiver.lane !== null || cause !== 'other') return receiver.lane;
  const all: readonly Work[] = messages?.status === 'failed' ? lost : waiting;
  const [only, other] = all.filter((each) => each.channel === emailHandlersChannel && each.error === error);
  return only && !other ? only.handler : null;
}

const errorFields = ({ error }: Work): Partial<Finding> => ({ error, cause: error === null ? null : causeOf(error) });

const lostFinding = (work: LostWork): Finding => ({
  kind: 'failed',
  severity: 'warning',
  ...workFields(work, 'failed'),
  ...errorFields(work),
  since: work.since,
  sameError: work.sameError,
  failed: work.failed,
  actions: ['see', 'retry_all'],
});

function lateFinding(work: WaitingWork, { pauses, now, waiting: all }: Facts, others: readonly Finding[]): Finding {
  const { since, next } = work;
  const late: Finding = {
    kind: 'behind',
    severity: 'warning',
    ...workFields(work, 'pending'),
    since,
    waiting: sumBy(selectedWith(work, all), ({ waiting }) => waiting),
    actions: ['see'],
  };
  const pause = pauses.find(
    ({ channel, lane, reason }) =>
      lane === null && !isHold(reason) && [everyChannel, preparedOf(work.channel)].includes(channel),
  );
  if (pause) {
    const advice = `It waits because ${pausedSubject(pause.channel)} paused.`;
    const canResume = pause.reason === 'operator' && pause.channel !== everyChannel;
    return { ...late, advice, ...(canResume && { receiver: null, actions: ['resume', 'see'] }) };
  }
  const stopsIt = ({ severity, kind, channel, handler, error }: Finding): boolean =>
    severity === 'critical' &&
    kind !== 'sender_fails' &&
    (error === 'crashed' || (!handler && (channel ?? work.channel) === work.channel));
  if (others.some(stopsIt)) return { ...late, advice: 'Solve the critical problem first.' };
  if (next === null || next <= now) return { ...late, ...errorFields(work) };
  const advice = work.error === null ? 'It was postponed, by its own code or by a rate limit.' : null;
  return { ...late, ...errorFields(work), nextAttemptAt: next, advice, actions: ['see', 'send_all'] };
}

const pausedSubject = (channel: string): string =>
  channel === everyChannel
    ? 'everything is'
    : channel === handlersChannel
      ? 'all handlers are'
      : `the channel ${channel} is`;

/** What the errors of the queue itself mean. */
const queueErrorExplanations = new Map<string | null | undefined, string>([
  [
    'pool_timeout',
    "It got no connection from the application's database pool. Find what holds the connections, or enlarge the pool.",
  ],
  ['timeout', 'It does not finish within its sendTimeout. Find out what it waits for.'],
  [
    'crashed',
    'It crashed its process six times, and will do so again until it is fixed. Without app.enableShutdownHooks(), restarts count as crashes.',
  ],
  ['expired', 'It was not done within its maxAge.'],
  ['no_answer', 'The mailer has not answered. The emails may still be sent, so check the relay before a retry.'],
]);

function defaultAdvice(finding: Finding, facts: Facts): string | null {
  if (!finding.harm && !finding.handler) return null;
  return [queueErrorExplanations.get(finding.error), nextStep(finding, facts)].filter(Boolean).join(' ') || null;
}

function nextStep({ kind, harm, error, blocked, channel, handler }: Finding, { waiting }: Facts): string | undefined {
  if (harm === 'lost' && !blocked && isRefusedAddress(channel ?? '', error)) {
    return 'The address may be mistyped. Correct it and retry, or cancel what is no longer needed.';
  }
  if (harm === 'lost') return blocked ? undefined : 'Fix the cause and retry, or cancel what is no longer needed.';
  if (harm !== 'late') return undefined;
  if (kind === 'paused') return 'Resume it, or cancel what waits.';
  if (kind !== 'behind') return undefined;
  if (error) return `Fix the cause, then ${handler ? 'run' : 'send'} all.`;
  if (waiting.some((each) => each.handler === handler && usesAllSeats(each))) {
    return 'Raise its globalConcurrency, make it faster, or raise lateAfter if that is planned.';
  }
  return `Raise its concurrency or its rate limit, ${handler ? 'make it faster, ' : ''}or add workers.`;
}
