import { perSecond, queuePart } from './queue-part';
import { bull, graphile, shopsOf } from './shops';

/** The first is the default of a process, for all its handlers. */
export const slotCounts = [20, 100] as const;
export const withSlots = (slots: number): string => `a handler's backlog, ${slots} slots`;

const count = 20_000;

export const slotsPart = queuePart(
  'slots',
  "A handler's backlog, with as many slots as the other queues",
  (run) =>
    slotCounts.map((concurrency) => {
      // pg-boss passes whole batches to its handler, so it has no slots.
      const peers = run.peers.filter((name) => name === graphile || name === bull);
      const shops = Object.entries(shopsOf({ ...run, peers }, { kind: 'drain', count, concurrency, seconds: 10 }));
      return {
        what: withSlots(concurrency),
        units: { ...perSecond, 'CPU of Node': 'µs each', 'CPU of PostgreSQL': 'µs each' },
        contenders: Object.fromEntries(shops.map(([name, order]) => [name, { ...order, prepare: { backlog: count } }])),
        rounds: run.rounds(3, 7),
      };
    }),
  (ratio) => ({
    handler_backlog_20: ratio(withSlots(20), 'rate', 'ours', graphile),
    handler_backlog_100: ratio(withSlots(100), 'rate', 'ours', graphile),
  }),
);
