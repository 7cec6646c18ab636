import { causeOf, type HandlerPlan } from '../../../../../libs/monitoring/src';
import type * as Stored from '../../../../../libs/operations/src/judging/situation/facts/facts';
import { judge } from '../../../../../libs/operations/src/judging/situation/rules/judge';
import type { Situation } from '../../../../../libs/operations/src/judging/situation/situation';
import { explain, firstLine, plainLine } from '../../../../../libs/operations/src/judging/situation/text/first-line';
import { inWords } from '../../../../../libs/operations/src/judging/situation/text/reasons';
import { dayMs, minuteMs } from '../../../../../libs/utils/src';

// Facts for the tables of this folder. It is 12:00, and by default each trouble began at 11:55. Receivers are the
// webhook endpoint `acme`, and the application's work is that of the handler `crm`.

export type Facts = Partial<Stored.Facts>;
export type Row<Input = Facts, Expected = string[]> = [title: string, input: Input, expected: Expected];
/** The fields in which a fact differs from the defaults of its builder. */
export type Changes<Builder extends () => object> = Partial<ReturnType<Builder>>;

export const dayMinutes = 24 * 60;
export const minutesAgo = (minutes: number): Date => new Date(Date.parse('2026-03-01T12:00Z') - minutes * minuteMs);
export const crm = { channel: 'handlers', lane: 'crm' };
const acme = { channel: 'webhooks', lane: 'acme' };
const since = minutesAgo(5);
const crmWork = { channel: 'handlers', key: 'crm', handler: 'crm', since };

export function builder<Fact>(defaults: Fact): (changes?: Partial<Fact>) => Fact {
  return (changes) => ({ ...defaults, ...changes });
}

/** Returns the same fact for this many receivers. */
export const forReceivers = <Fact>(count: number, fact: Fact): Fact[] =>
  Array.from({ length: count }, (_, index) => ({ ...fact, lane: `shop${index}` }));

export const channel = builder<Stored.ChannelFacts>({
  channel: 'webhooks',
  limits: { maxAge: dayMs, lease: minuteMs },
  isEmpty: false,
  hasStreaks: false,
  plans: [],
  pending: 0,
  waiting: 0,
  oldest: null,
  due: 0,
  failed: 0,
  failedLately: 0,
  overdue: 0,
  isSending: true,
  minutes: [],
  knownReceivers: 100,
  successes: [],
});

export const failing = (changes: Partial<Stored.FailingFacts> = {}): Stored.FailingFacts => ({
  ...acme,
  since,
  error: '503',
  errorsDiffer: false,
  cause: causeOf(changes.error ?? '503'),
  relayDownSince: null,
  hasWorked: true,
  refuses: false,
  failures: 9,
  waiting: 3,
  oldest: since,
  next: null,
  deadline: null,
  failed: 0,
  failedLately: 0,
  ...changes,
});

export const stuck = builder<Stored.StuckFacts>({
  ...acme,
  since,
  error: '422',
  errorsDiffer: false,
  title: null,
  waiting: 2,
  blocking: 0,
  failed: 0,
  blocked: 0,
  acceptsOthers: true,
  hasLeftovers: false,
  inherits: false,
  sample: [],
  next: null,
  lastSuccessAt: minutesAgo(1),
});

export const plan = builder<HandlerPlan>({
  name: 'crm',
  maxAge: dayMs,
  sendTimeout: 120 * minuteMs,
  perSecond: null,
  perSecondPerTenant: null,
  waitlists: null,
  isOrdered: false,
  lateAfter: null,
  globalConcurrency: null,
  takenSeats: 0,
  isPaced: false,
  makesProgress: false,
});

export const waiting = builder<Stored.WaitingWork>({
  ...crmWork,
  error: null,
  waiting: 20,
  next: null,
  dueSince: since,
  plan: undefined,
  newest: since,
  running: 0,
  runningSince: null,
  runningDueSince: null,
  queuedSince: since,
  areOldOnesRunning: false,
  averageMs: null,
  isActive: true,
  unanswered: 0,
  crashes: 0,
  crashedAt: null,
  isInterrupted: false,
  hasSurvived: false,
});

const givenUp = {
  error: 'TypeError',
  failed: 2,
  failedJustNow: 0,
  sameError: true,
  areAddressesRefused: false,
  areReplacedTicks: false,
};
export const lost = builder<Stored.LostWork>({ ...crmWork, ...givenUp });
const byOperator = { reason: 'operator', actor: 'ada' };
export const pause = builder<Stored.PauseFacts>({ ...crm, ...byOperator, since, until: null, waiting: 3 });
export const lagging = builder<Stored.LaggingFacts>({ ...crm, since, waiting: 20, averageMs: null, attempts: 0 });
const pastOutage = { ...acme, since, until: minutesAgo(1), error: '503' };
export const leftover = builder<Stored.LeftoverRetryFacts>({
  ...pastOutage,
  waiting: 3,
  behind: 0,
  next: null,
  isCatchingUp: false,
});
export const recovered = builder<Stored.RecoveredFacts>({
  ...pastOutage,
  receivers: 1,
  errorsDiffer: false,
  failed: 6,
});

export const completeFacts = builder<Stored.Facts>({
  now: minutesAgo(0),
  channels: ['webhooks', 'handlers', 'email.handlers'].map((name) => channel({ channel: name })),
  failing: [],
  refusing: [],
  lost: [],
  lostWebhooks: [],
  waiting: [],
  replays: [],
  errorPlaces: [],
  overdueTicks: [],
  loops: [],
  areProcessesDying: false,
  withoutHooks: [],
  unsentEmails: [],
  lostCopies: [],
  newlyFailing: [],
  retries: [],
  recovered: [],
  stuck: [],
  mismatches: [],
  runners: [],
  senders: [],
  ownPauses: [],
  lagging: [],
  paced: [],
  leftoverRetries: [],
  pauses: [],
  obstacles: [],
  omitted: [],
});

export const situation = (facts: Facts): Situation => inWords(judge(completeFacts(facts)));

const withShortTimes = (text: string): string => text.replaceAll(/2026-03-01 | UTC/g, '');

/** Returns the whole first line. */
export const line = (facts: Facts): string => withShortTimes(plainLine(firstLine(situation(facts))));

/** Returns the severity and the headline of each problem, the worst first. */
export function headlines(facts: Facts): string[] {
  const worst = situation(facts);
  const problems = worst.severity === 'ok' ? [] : [worst, ...worst.further];
  return problems.map((problem) => withShortTimes(`${problem.severity}: ${plainLine(explain(problem).headline)}`));
}
