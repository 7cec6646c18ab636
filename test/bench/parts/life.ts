import type { Work } from '../queue/contender';
import { jobsPerSecond, type Life } from '../queue/scenarios/life';
import { type OrderedLine, queuePart } from './queue-part';
import { graphile, polling, shopsOf, withCareful } from './shops';

export const wholeLife = (work: Work['kind']): string => `${work}, their whole life`;
export const withoutHistory = 'ours without a history';
export const compressed = 'ours with lz4';

const units = {
  WAL: 'bytes each',
  'WAL until sent': 'bytes each',
  'WAL of clean-up': 'bytes each',
  'CPU until sent': 'µs of PostgreSQL',
  'CPU of clean-up': 'µs of PostgreSQL',
  'CPU share of clean-up': '%',
};

/** With a million jobs a day, a clean-up each minute finds about 700. */
const shortRetention = { retention: { succeeded: 0, events: 0 }, cleanUpInterval: (700 * 1_000) / jobsPerSecond };

export const lifePart = queuePart(
  'life',
  'WAL and clean-up of a job and a webhook, from the record to the last vacuum',
  (run) =>
    run.kinds.map((work): OrderedLine => {
      const scenario: Life = { kind: 'life', work, checkpoints: run.quick ? 2 : 4 };
      const peers = withCareful(
        run.peers.filter((name) => name === graphile || name === polling),
        work,
      );
      const variant: OrderedLine['contenders'] =
        work === 'handlers'
          ? { [withoutHistory]: { contender: 'shop', scenario: { ...scenario, options: shortRetention } } }
          : { [compressed]: { contender: 'shop', scenario: { ...scenario, compression: 'lz4' } } };
      return {
        what: wholeLife(work),
        units,
        contenders: { ...shopsOf({ ...run, peers, against: undefined }, scenario), ...variant },
        // The bytes hardly differ between runs.
        rounds: 1,
      };
    }),
  (_, median) => ({
    handler_wal: median(wholeLife('handlers'), 'ours', 'WAL') / 1_000,
    webhook_wal: median(wholeLife('webhooks'), 'ours', 'WAL') / 1_000,
  }),
);
