import { Schedule } from '../../../../libs/queue/src/core/calendar/schedule';
import { TimeZone } from '../../../../libs/queue/src/core/calendar/time-zone';
import { durationText } from '../../../../libs/queue/src/core/delivery/in-words';
import type { Claim } from '../../../../libs/queue/src/core/delivery/row';
import { probeSchedule } from '../../../../libs/queue/src/workers/limits/probing';
import { SlowStart } from '../../../../libs/queue/src/workers/limits/slow-start';
import { decideMove } from '../../../../libs/queue/src/upkeep/schedule/decide-move';
import { decideOff } from '../../../../libs/queue/src/upkeep/schedule/decide-off';
import type { StoredCursor } from '../../../../libs/queue/src/upkeep/schedule/schedule-rows';
import { Shutdown } from '../../../../libs/queue/src/workers/send/shutdown';
import { WorkerSet } from '../../../../libs/queue/src/workers/worker/worker-set';

const minuteMs = 60_000;

afterEach(() => jest.useRealTimers().restoreAllMocks());

describe('a held lane', () => {
  it.each([
    [1_000, 5 * minuteMs],
    [10 * minuteMs, 10 * minuteMs],
  ])('with a first retry after %i ms is probed at least every %i ms', (first, longestMs) => {
    jest.spyOn(Math, 'random').mockReturnValue(1);
    const { waits } = probeSchedule({ maxAge: 1, sendTimeout: 7, retry: { first, max: 60 * minuteMs } });
    expect([waits[0], waits.at(-1)]).toEqual([first, longestMs + 7]);
  });

  it.each([
    [10 * minuteMs, 2 * minuteMs],
    [60 * minuteMs, 5 * minuteMs],
  ])('with a maxAge of %i ms sends what expires within %i ms', (maxAge, before) => {
    const { late } = probeSchedule({ maxAge, sendTimeout: 1, retry: [1] });
    expect(JSON.parse(late)).toEqual({ '': { after: maxAge - before, before } });
  });

  it('resumes with at most five attempts, and gets more until it has no limit', () => {
    jest.useFakeTimers();
    const slowStart = new SlowStart(() => undefined);
    const capacity = (): number => slowStart.ceilings()[0]?.[1] ?? Infinity;
    slowStart.recordHold('crm', true);
    expect(capacity()).toBeGreaterThan(0);
    expect(capacity()).toBeLessThanOrEqual(5);

    slowStart.recordStarts([{ delivery: { lane: 'crm' } } as Claim]);
    const capacities = [capacity()];
    while (jest.getTimerCount() > 0) {
      jest.advanceTimersToNextTimer();
      capacities.push(capacity());
    }
    expect(capacities.length).toBeGreaterThan(2);
    expect(capacities).toEqual([...new Set(capacities)].toSorted((a, b) => a - b));
    expect(capacities.at(-1)).toBe(Infinity);
  });
});

it.each([
  ['aborts a prolonged attempt when its time is up', AbortSignal.abort(), 1, true],
  ['lets a prolonged attempt run while it has time', new AbortController().signal, 1, false],
  ['lets a prolonged attempt run until the other sends have ended', AbortSignal.abort(), 2, false],
])('a drain %s', async (_, signal, inFlight, isAborted) => {
  jest.useFakeTimers();
  const workers = new WorkerSet({} as never);
  const abort = jest.spyOn(Shutdown.prototype, 'abort');
  jest.spyOn(workers, 'inFlight').mockReturnValue(inFlight);
  jest.spyOn(workers.runner, 'countProlonged').mockReturnValue(1);
  jest.spyOn(workers.runner, 'whenSendsEnded').mockReturnValue(new Promise((resolve) => setTimeout(resolve, 150)));

  await Promise.all([workers.finish(signal), jest.advanceTimersByTimeAsync(150)]);

  expect(abort).toHaveBeenCalledTimes(isAborted ? 1 : 0);
});

describe('a schedule', () => {
  it.each([
    ['at a skipped time runs when the clocks change', '30 2 * * *', 'Europe/Berlin', '03-29T00:00', '03-29T01:00'],
    ['at a repeated time runs once', '30 2 * * *', 'Europe/Berlin', '10-25T00:30', '10-26T01:30'],
    ['for every hour also runs in a repeated one', '30 * * * *', 'Europe/Berlin', '10-25T00:30', '10-25T01:30'],
    ['follows an offset with minutes', '0 6 * * *', 'America/St_Johns', '01-01T00:00', '01-01T09:30'],
  ])('%s', (_, expression, zone, after, tick) => {
    const schedule = new Schedule(expression, new TimeZone(zone));
    expect(schedule.after(Date.parse(`2026-${after}Z`))).toBe(Date.parse(`2026-${tick}Z`));
  });

  it.each([
    ['records every tick after a stall of less than a minute', 59_999, 30_000, [0, 30_000]],
    ['records only the newest tick after a longer stall', 60_000, 30_000, [60_000]],
    ['records a missed tick up to its maxAge', 60_005, 5, [60_000]],
    ['skips a missed tick after its maxAge', 60_006, 5, []],
  ])('%s', (_, now, maxAge, ticks) => {
    const schedule = new Schedule('*/30 * * * * *', new TimeZone('UTC'));
    const cursor = { expression: schedule.expression, timeZone: 'UTC', nextAt: 0, offAt: null, clockAhead: 0 };
    const local = { channel: 'handlers', name: 'report', schedule, maxAge, offBy: undefined };
    expect(decideMove(local, cursor as StoredCursor, { now, startedAt: -1 }, -1)?.ticks).toEqual(ticks);
  });

  it.each([
    [14, 'off'],
    [15, 'doubted'],
  ])('that a new process has disabled for %i minutes beside an old one is %s', (overlapMinutes, mark) => {
    const peer = { application: 'shop', isSilent: false, hasHooks: true, until: (60 + overlapMinutes) * minuteMs };
    const newer = { ...peer, startedAt: 60 * minuteMs, isLive: true, offBy: 'disabled' } as const;
    const older = { ...peer, startedAt: 0, isLive: false, offBy: null };
    expect(decideOff(newer, { doubtedAt: null } as StoredCursor, [older])).toBe(mark);
  });
});

it.each([
  [[999, 1_000, 9_949, 9_950, 59_500], '999 ms, 1.0 s, 9.9 s, 10 s, 1 min'],
  [[599_000, 601_000, 3_660_000, 90_000_000], '9 min 59 s, 10 min, 1 h 1 min, 1 d 1 h'],
])('shows the durations %j as %s', (durationsMs, shown) => {
  expect(durationsMs.map((durationMs) => durationText(durationMs)).join(', ')).toBe(shown);
});
