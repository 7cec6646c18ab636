import { findProgram } from '../../support/find-program';
import { ratiosIn, type Part } from '../part';
import type { Scenario } from '../queue/scenarios/scenario';
import type { Order } from '../queue/stage';
import { bull, cpuUnits, graphile, measureOrders, polling, shopsOf } from './shops';

export const pooledAtRate = 'handlers behind PgBouncer, 200 per second';
export const pooledFlatOut = 'handlers behind PgBouncer, as many as possible';
export const direct = 'ours without PgBouncer';
/** Per round trip, in ms. */
export const networkDelay = 2;

const costs = { ...cpuUnits, statements: 'each' };

export const poolerPart: Part = {
  name: 'pooler',
  about: `Handlers behind PgBouncer, with ${networkDelay} ms of network delay`,
  async run(run) {
    if (!findProgram('pgbouncer')) {
      throw new Error('PgBouncer is not installed. Install it, or choose parts with --only.');
    }
    const remote = (order: Order, isPooled: boolean): Order => ({
      ...order,
      network: { delay: networkDelay, isPooled },
    });
    // BullMQ sets `search_path` when it connects, and listens at the same address.
    const peers = run.peers.filter((name) => name !== bull);
    const contenders = (scenario: Scenario): Record<string, Order> => {
      const shops = shopsOf({ ...run, peers }, scenario);
      const pooled = Object.entries(shops).map(([name, order]) => [name, remote(order, true)] as const);
      return { [direct]: remote(shops.ours!, false), ...Object.fromEntries(pooled) };
    };
    const warmUp = [{ count: run.quick ? 3_000 : 6_000 }];
    const lines = [
      { what: pooledFlatOut, units: { rate: '/s', ...costs }, turn: { count: 1_500 }, rounds: run.rounds(3, 7) },
      {
        what: pooledAtRate,
        units: { p50: 'ms', p90: 'ms', ...costs },
        turn: { count: run.quick ? 400 : 1_000, rate: 200 },
        rounds: run.rounds(5, 11),
      },
    ];
    const scenario = { work: 'handlers', tenants: 1, clients: 16, emptyQueues: 0, warmUp } as const;
    const measured = await measureOrders(run, scenario, lines, contenders);
    const ratio = ratiosIn(measured);
    return {
      measured,
      ratios: {
        pooled_200_cpu: ratio(pooledAtRate, 'CPU of PostgreSQL', 'ours', direct),
        pooled_flat_out_cpu: ratio(pooledFlatOut, 'CPU of PostgreSQL', 'ours', direct),
        pooled_rate_vs_graphile: ratio(pooledFlatOut, 'rate', 'ours', graphile),
        pooled_rate_vs_pgboss: ratio(pooledFlatOut, 'rate', 'ours', polling),
        pooled_delay_vs_graphile: ratio(pooledAtRate, 'p50', graphile, 'ours'),
      },
    };
  },
};
