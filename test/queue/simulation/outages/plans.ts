import type { HandlerOptions, OutageCall, OutagePlan, OutageReport } from './plan';

export const minute = 60_000;

/** Records this many messages at each interval. */
export const steadily = (count: number, everyMs: number, untilMs: number, fromMs = 0): OutagePlan['bursts'] =>
  Array.from({ length: (untilMs - fromMs) / everyMs }, (_, n) => ({ atMs: fromMs + n * everyMs, count }));

/** Ten bursts during an outage, and one message just after it. */
export function outageOf(lengthMs: number, count = 100): OutagePlan {
  const bursts = Array.from({ length: 10 }, (_, n) => ({ atMs: (n * lengthMs) / 10, count: count / 10 }));
  return {
    bursts: [...bursts, { atMs: lengthMs + 100, count: 1 }],
    down: [{ fromMs: 0, untilMs: lengthMs }],
    maxMs: lengthMs + 3 * minute,
  };
}

/**
 * A backlog that has failed once, and then single messages every 700 ms. With a first backoff of 6 to 60 minutes, the
 * outage costs the run only one call for each message.
 */
export function newMessagesBeside(backlog: number, newCount: number, takesMs: number): OutagePlan {
  const untilMs = 7 * minute;
  const bursts = Array.from({ length: backlog / 100 }, (_, n) => ({ atMs: n * 50, count: 100 }));
  const news = Array.from({ length: newCount }, (_, n) => ({ atMs: untilMs + n * 700, count: 1 }));
  return {
    bursts: [...bursts, ...news],
    down: [{ fromMs: 0, untilMs }],
    takesMs,
    options: { retry: { first: '60m', max: '60m' } },
    processes: 1,
    maxMs: news.at(-1)!.atMs + 10_000,
  };
}

/** A receiver that is down for two minutes and up for the next two, with a message every five seconds at first. */
export const flapping = (options: HandlerOptions): OutagePlan => ({
  bursts: Array.from({ length: 200 }, (_, n) => ({ atMs: n * 5_000, count: 1 })),
  down: Array.from({ length: 10 }, (_, n) => n * 4 * minute).map((fromMs) => ({
    fromMs,
    untilMs: fromMs + 2 * minute,
  })),
  options,
  processes: 1,
  pollIntervalMs: 2_000,
  maxMs: 40 * minute,
});

export const accepted = ({ calls }: OutageReport): OutageCall[] => calls.filter(({ isAccepted }) => isAccepted);

/** The time from the first accepted call to the last. */
export const catchUpMs = (report: OutageReport): number =>
  Math.round(accepted(report).at(-1)!.atMs - accepted(report)[0]!.atMs);

/** How many calls have followed the first accepted one. */
export const callsAfterSuccess = ({ calls }: OutageReport): number =>
  calls.length - 1 - calls.findIndex(({ isAccepted }) => isAccepted);

/** The longest time for which one of the single messages of a plan has waited for its call. */
export function longestWaitMs({ calls }: OutageReport, { bursts }: OutagePlan): number {
  const calledAtMs = new Map(calls.toReversed().map(({ id, atMs }) => [id, atMs]));
  let id = 0;
  const waitsMs = bursts.map(({ atMs, count }) => {
    id += count;
    return count === 1 ? (calledAtMs.get(id - 1) ?? Infinity) - atMs : 0;
  });
  return Math.round(Math.max(...waitsMs));
}
