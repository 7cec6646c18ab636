// A table of receivers has real limits, random refusals, a quota, limits for one mailbox, domain or event type, and
// pairs of those. Each row is played with and without learning, and must meet its bounds. CI plays a few rows.
// `TEST_LONG=1 npx jest throttling-table.long` plays each for a relay and an endpoint with one and three processes, and
// compares real limits with 1.5.0.
//
// Each case is played with two seeds. If one misses a bound, the median of nine seeds must meet it. No seed may take
// more than three times the bound. `TEST_SEED=101` starts the throttling tests at another seed.
//
// The worst seeds come from three limits of learned rates. An endpoint that has accepted nothing yet is held, and its
// probes may take the event type that it refuses. A domain that was refused once can fall under another domain's rate.
// And each process sees only its own part of what a relay accepts, so several of them find out late that slowing down
// is futile.
import type { Simulator } from '../simulator';
import type { Crowd, Limit, ReceiverPlan, ThrottlingReport } from './plan';
import { bucket } from './plans';

/** A receiver of the table. It is played as a relay and as an endpoint. */
export interface Row extends Omit<ReceiverPlan, 'name' | 'kind'> {
  /** For a real limit: how long all its messages take at that limit. */
  readonly idealMs?: number;
}

const closed: Limit = { type: 'closed' };
const random = (share: number): Limit => ({ type: 'random', share });
const fullMailbox: Crowd = { shares: 'mailbox', count: 60, limit: closed };
const slowDomain: Crowd = { shares: 'domain', count: 90, limit: bucket(3) };

/** Returns the times of messages that come evenly for 20 seconds, from the second one on. */
const steady = (perSecond: number): number[] =>
  Array.from({ length: 20 * perSecond }, (_, index) => 2_000 + (index * 1_000) / perSecond);

export const rows = {
  'a bucket of one a second': { backlog: 40, limit: bucket(1), idealMs: 40_000 },
  'a bucket of eight a second': { backlog: 240, variety: 10, limit: bucket(8), idealMs: 30_000 },
  'a bucket that is hardly too small': { backlog: 240, takesMs: 400, limit: bucket(8), idealMs: 30_000 },
  'a bucket under steady input': { backlog: 0, inputAtMs: steady(8), variety: 2, limit: bucket(5), idealMs: 34_000 },
  'a window of two seconds': {
    backlog: 80,
    variety: 3,
    limit: { type: 'window', calls: 5, ms: 2_000 },
    idealMs: 32_000,
  },
  'a window of ten seconds': { backlog: 100, limit: { type: 'window', calls: 20, ms: 10_000 }, idealMs: 50_000 },
  'two at once': { backlog: 120, takesMs: 500, limit: { type: 'concurrency', calls: 2 }, idealMs: 30_000 },

  '2 % at random': { backlog: 300, limit: random(0.02) },
  '10 % at random': { backlog: 300, variety: 10, limit: random(0.1) },
  '20 % at random': { backlog: 300, limit: random(0.2) },
  '30 % at random': { backlog: 300, takesMs: 200, variety: 2, limit: random(0.3) },
  '50 % at random': { backlog: 300, variety: 10, limit: random(0.5) },
  '30 % at random under steady input': { backlog: 0, inputAtMs: steady(8), limit: random(0.3) },
  'a quota': { backlog: 60, limit: { type: 'window', calls: 10, ms: 20_000 }, later: { atMs: 20_000 } },

  'a full mailbox': { backlog: 20, crowd: fullMailbox },
  'a full mailbox under steady input': { backlog: 0, inputAtMs: steady(1), crowd: fullMailbox },
  'a limit for one mailbox': {
    backlog: 0,
    inputAtMs: steady(3),
    crowd: { ...fullMailbox, count: 30, limit: bucket(1) },
  },
  'a limit for one domain': { backlog: 100, inputAtMs: steady(5), variety: 10, crowd: slowDomain },

  'a bucket beside a full mailbox': {
    backlog: 150,
    variety: 10,
    limit: bucket(5),
    crowd: fullMailbox,
    idealMs: 30_000,
  },
  'a bucket, and then a full mailbox': {
    backlog: 50,
    inputAtMs: steady(5),
    limit: bucket(5),
    crowd: { ...fullMailbox, atMs: 5_000 },
    idealMs: 30_000,
  },
  'a bucket beside a limit for one mailbox': {
    backlog: 150,
    limit: bucket(5),
    crowd: { ...fullMailbox, count: 20, limit: bucket(1), atMs: 1_000 },
    inputAtMs: steady(2),
    idealMs: 42_000,
  },
  '10 % at random beside a full mailbox': {
    backlog: 0,
    inputAtMs: steady(8),
    variety: 10,
    limit: random(0.1),
    crowd: fullMailbox,
  },
  '5 % at random beside a limit for one domain': {
    backlog: 100,
    inputAtMs: steady(8),
    variety: 10,
    limit: random(0.05),
    crowd: slowDomain,
  },
} satisfies Record<string, Row>;

export type RowName = keyof typeof rows;

/** One way to play a row. */
export interface Case {
  readonly row: RowName;
  readonly kind: 'relay' | 'endpoint';
  readonly processes: 1 | 3;
  readonly seed: number;
}

/** Each row for both kinds of receivers and both numbers of processes. */
export const cases: Omit<Case, 'seed'>[] = (Object.keys(rows) as RowName[]).flatMap((row) =>
  (['relay', 'endpoint'] as const).flatMap((kind) => ([1, 3] as const).map((processes) => ({ row, kind, processes }))),
);

/** What a receiver has seen in one run. Times are in ms, and infinite if the run ended first. */
export interface Figures {
  /** When it accepted the last message outside the crowd. */
  readonly endsAtMs: number;
  readonly refusals: number;
  /** How long nine tenths of the messages waited, of those that it ever accepts. */
  readonly mostWaitedMs: number;
  /** The same for the messages outside the crowd. */
  readonly mostOthersWaitedMs: number;
  /** The longest wait of a message outside the crowd. */
  readonly longestOtherWaitMs: number;
}

/** The figures of earlier runs, by their plan and seed. A run takes seconds, and would give the same figures again. */
const knownFigures = new WeakMap<Simulator, Map<string, Figures>>();

/** Plays a case. With an even seed, an endpoint sends a `Retry-After`. */
export async function playCase(
  simulator: Simulator,
  { row, kind, processes, seed }: Case,
  { learns = true, maxMs = 300_000, endsAtShare = 1 } = {},
): Promise<Figures> {
  const receiver: ReceiverPlan = { ...rows[row], name: 'only', kind, sendsRetryAfter: seed % 2 === 0 };
  const plan = { receivers: [receiver], processes, learns, maxMs, endsAtShare };
  const key = JSON.stringify([plan, seed]);
  const known = knownFigures.get(simulator) ?? new Map<string, Figures>();
  const figures = known.get(key) ?? figuresOf(receiver, await simulator.playThrottling(plan, seed));
  knownFigures.set(simulator, known.set(key, figures));
  return figures;
}

function figuresOf({ name, crowd }: ReceiverPlan, { calls, recordedAtMs }: ThrottlingReport): Figures {
  const acceptedAtMs = new Map(calls[name]!.filter(({ isAccepted }) => isAccepted).map(({ id, atMs }) => [id, atMs]));
  const messages = Object.entries(recordedAtMs[name]!)
    .map(([id, fromMs]) => ({ id: Number(id), fromMs, untilMs: acceptedAtMs.get(Number(id)) ?? Infinity }))
    .filter(({ id }) => id >= 0 || crowd?.limit.type !== 'closed');
  const others = messages.filter(({ id }) => id >= 0);
  const waitOf = (some: typeof messages, share: number): number => {
    const waitsMs = some.map(({ fromMs, untilMs }) => untilMs - fromMs).toSorted((a, b) => a - b);
    return waitsMs[Math.ceil(share * waitsMs.length) - 1]!;
  };
  return {
    endsAtMs: Math.max(...others.map(({ untilMs }) => untilMs)),
    refusals: calls[name]!.length - acceptedAtMs.size,
    mostWaitedMs: waitOf(messages, 0.9),
    mostOthersWaitedMs: waitOf(others, 0.9),
    longestOtherWaitMs: waitOf(others, 1),
  };
}
