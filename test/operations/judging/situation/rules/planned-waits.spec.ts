import { hourMs, minuteMs } from '../../../../../libs/utils/src';
import { type Changes, type Facts, lagging, line, minutesAgo, plan, situation, waiting } from './facts';

type Case = [title: string, settings: Changes<typeof plan>, work: Changes<typeof waiting>, expected: RegExp];

/** The severity, the harm and the first line for 20 deliveries that have waited for five minutes. */
function verdict(settings: Changes<typeof plan>, work: Changes<typeof waiting>, more: Facts = {}): string {
  const facts = { waiting: [waiting({ plan: plan(settings), ...work })], lagging: [lagging()], ...more };
  const { severity, harm } = situation(facts);
  return `${severity}${harm ? ` ${harm}` : ''}: ${line(facts)}`;
}

const unexplained = /^warning: crm is behind/;
const old = { since: minutesAgo(30) };
const perMinute = { perSecond: 1 / 60, isPaced: true };
const perSecond = { perSecond: 4, makesProgress: true };

// At one run a minute, the newest of the 20 will have waited for 25 minutes and 50 seconds.
it.each<Case>([
  ['is a note', perMinute, {}, /^note: crm is limited to 1 run per minute\. 20 .* will be done at about 12:20\.$/],
  [
    'counts the runs of batches',
    { ...perMinute, batchSize: 10, maxAge: 25 * minuteMs },
    {},
    /^note: .* about 12:02\.$/,
  ],
  ['stays one within lateAfter', { ...perMinute, lateAfter: 26 * minuteMs }, {}, /^note/],
  [
    'warns if it will outlast lateAfter',
    { ...perMinute, lateAfter: 25 * minuteMs },
    {},
    /^warning: .*lateAfter of 25 min/,
  ],
  [
    'is a risk if it will outlast maxAge',
    { ...perMinute, maxAge: 25 * minuteMs },
    {},
    /^warning at_risk: .*maxAge of 25/,
  ],
  ['names the option once it is late', perMinute, old, /^warning late: crm is late\. It is limited .*perSecond/],
  ['explains nothing in the first 30 seconds', perMinute, { queuedSince: minutesAgo(0.49) }, unexplained],
  ['explains a wait of 30 seconds', perMinute, { queuedSince: minutesAgo(0.5) }, /^note/],
  ['is per hour below one a minute', { ...perMinute, perSecond: 1 / 120 }, {}, /30 runs per hour/],
  ['is not blamed for a handler that hangs', { perSecond: 4 }, { running: 1 }, unexplained],
  [
    'is blamed if the slots reach half of it',
    perSecond,
    { running: 2, averageMs: 1_000 },
    /^note: .*4 runs per second/,
  ],
  ['is not blamed if they reach less', perSecond, { running: 2, averageMs: 1_001 }, unexplained],
])('a rate limit %s', (_, settings, work, expected) => expect(verdict(settings, work)).toMatch(expected));

const waitlists = { tenants: 2, waiting: 20, longest: 10, overdueMs: 0 };
const perTenant = { perSecondPerTenant: 1 / 60, waitlists };
const firstOfKeys = { ...waitlists, waiting: 4, longest: 2 };

it.each<Case>([
  [
    'is a note, which the longest list ends',
    perTenant,
    {},
    /^note: crm is limited to 1 run per minute for each tenant, which 2 tenants have reached\. 20 .* about 12:10\.$/,
  ],
  ['names the option once it is late', perTenant, old, /^warning late: .*Raise perSecondPerTenant/],
  ['is a risk if it will outlast maxAge', { ...perTenant, maxAge: 15 * minuteMs }, {}, /^warning at_risk/],
  ['counts what waits behind a key', { ...perTenant, waitlists: firstOfKeys, isOrdered: true }, {}, /about 12:10\.$/],
  ['is not blamed if most wait for something else', { ...perTenant, waitlists: firstOfKeys }, {}, unexplained],
  [
    'is not blamed if turns go unused',
    { ...perTenant, waitlists: { ...waitlists, overdueMs: 30_000 } },
    {},
    unexplained,
  ],
])('a rate for each tenant %s', (_, settings, work, expected) => expect(verdict(settings, work)).toMatch(expected));

const full = { globalConcurrency: 2, takenSeats: 2 };
const brief = { globalConcurrency: 4, makesProgress: true };

it.each<Case>([
  ['is a note', full, { averageMs: minuteMs }, /^note: crm is limited to 2 runs at once\. 20 .* at about 12:10\.$/],
  ['counts the runs of batches', { ...full, batchSize: 5 }, { averageMs: minuteMs }, /^note: .* about 12:02\.$/],
  ['stays one until the work is late', full, { averageMs: 10 * minuteMs }, /^note/],
  ['is the option to raise then', full, old, /^warning late: .* 2 runs at once.*Raise its globalConcurrency/],
  [
    'is a risk if it outlasts maxAge',
    { ...full, maxAge: minuteMs },
    {},
    /^warning at_risk: .*globalConcurrency or maxAge/,
  ],
  ['is not blamed while a seat is free', { ...full, takenSeats: 1 }, old, /^warning late: (?!.*at once).*add workers/],
  ['is blamed if brief runs take half the seats', brief, { running: 2, averageMs: 999 }, /^note: .*at once.* wait\.$/],
  ['is not blamed if longer runs do', brief, { running: 2, averageMs: 1_000 }, unexplained],
  ['yields to a lower rate limit', { ...full, ...perMinute }, { averageMs: 2 * minuteMs }, /1 run per minute/],
  ['precedes a higher rate limit', { ...full, ...perMinute }, { averageMs: 3 * minuteMs }, /2 runs at once/],
])('globalConcurrency %s', (_, settings, work, expected) => expect(verdict(settings, work)).toMatch(expected));

it.each<Case>([
  ['is a note until then', { lateAfter: hourMs }, old, /^note: crm is behind: 20 deliveries wait/],
  ['is late then', { lateAfter: hourMs }, { since: minutesAgo(60) }, /^warning late: crm is late: .*concurrency/],
])('a backlog with a long lateAfter %s', (_, settings, work, expected) =>
  expect(verdict(settings, work)).toMatch(expected),
);

it.each([
  [164_999, /^note: crm is behind/],
  [165_000, /^warning: .*lateAfter of 1 h\. Raise concurrency/],
])('a backlog of runs of %d ms is a warning only if it will outlast its lateAfter', (averageMs, expected) => {
  expect(verdict({ lateAfter: hourMs }, { running: 1 }, { lagging: [lagging({ averageMs })] })).toMatch(expected);
});

function runningFor(minutes: number, work: Changes<typeof waiting> = {}): Changes<typeof waiting> {
  const since = minutesAgo(minutes);
  return {
    since,
    runningSince: since,
    runningDueSince: since,
    running: 1,
    waiting: 1,
    areOldOnesRunning: true,
    ...work,
  };
}

it.each<Case>([
  ['is normal for five minutes', {}, runningFor(5), /^ok/],
  ['is a note then', {}, runningFor(6), /^note: crm has been running since 11:54\. Its sendTimeout ends at 13:54\.$/],
  ['may be one of several', {}, runningFor(45, { running: 12, waiting: 12 }), /^note: .* 12 deliveries are running/],
  ['explains nine more that wait', {}, runningFor(45, { waiting: 10 }), /^note: .* 9 more wait\.$/],
  ['doesn’t explain ten', {}, runningFor(6, { waiting: 11 }), /^ok/],
  [
    'doesn’t excuse a late one behind it',
    {},
    runningFor(45, { waiting: 2, areOldOnesRunning: false }),
    /^warning late: .*concurrency/,
  ],
  [
    'is late after its lateAfter',
    { lateAfter: 20 * minuteMs },
    runningFor(20),
    /^warning late: (?!.*workers).*running since.* its lateAfter\.$/,
  ],
])('a long attempt %s', (_, settings, work, expected) => {
  expect(verdict(settings, work, { lagging: [] })).toMatch(expected);
});

it.each([
  ['is a note with its end', { queued: 70, left: 30 }, /^note: .* a replay of 100 events\. 20 .* at about 12:05\.$/],
  [
    'has no end if it is capped',
    { queued: 70, capped: true },
    /^note: .* of at least 70 events\. 20 deliveries wait\.$/,
  ],
  ['explains a backlog of which it has queued half', { queued: 10 }, /^note: crm is working through a replay/],
  ['ends no sooner than its pace allows', { queued: 70, left: 30, gap: 20_000 }, /at about 12:10\.$/],
  ['explains work from the minute after its end', { queued: 20, endedAt: minutesAgo(5.9) }, /^note: .* a replay/],
  ['doesn’t explain later work', { queued: 20, endedAt: minutesAgo(6) }, unexplained],
  ['doesn’t explain a larger one', { queued: 9 }, unexplained],
])('a replay %s', (_, changes, expected) => {
  const replay = { channel: 'handlers', handler: 'crm', left: 0, capped: false, gap: 0, endedAt: null };
  expect(verdict({}, {}, { replays: [{ ...replay, startedAt: minutesAgo(5), ...changes }] })).toMatch(expected);
});
