import { perSecond, queuePart } from './queue-part';
import { bull, graphile, shopsOf } from './shops';

export const withSlots = "a handler's backlog, 100 slots";

const count = 20_000;

export const slotsPart = queuePart(
  'slots',
  "A handler's backlog, with as many slots as the other queues",
  (run) => {
    // pg-boss passes whole batches to its handler, so it has no slots.
    const peers = run.peers.filter((name) => name === graphile || name === bull);
    const shops = Object.entries(shopsOf({ ...run, peers }, { kind: 'drain', count, concurrency: 100, seconds: 10 }));
    return [
      {
        what: withSlots,
        units: { ...perSecond, 'CPU of Node': 'µs each', 'CPU of PostgreSQL': 'µs each' },
        contenders: Object.fromEntries(shops.map(([name, order]) => [name, { ...order, prepare: { backlog: count } }])),
        rounds: run.rounds(3, 7),
      },
    ];
  },
  (ratio) => ({ handler_backlog_100: ratio(withSlots, 'rate', 'ours', graphile) }),
);
