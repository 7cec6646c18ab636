import { ratiosIn, type Measurement, type Part } from '../part';
import type { Work } from '../queue/contender';
import { cpuUnits, graphile, measureOrders, polling, total, warmUpOrders } from './shops';

export const flatOut = (work: Work['kind']): string => `${work}, as many as possible`;

export const wholeWayPart: Part = {
  name: 'whole-way',
  about: 'From the order to the receiver or handler, as many as possible',
  async run(run) {
    const measured: Measurement[] = [];
    for (const work of run.kinds) {
      const warmUp = [{ count: warmUpOrders }];
      const units = { rate: '/s', p50: 'ms', ...cpuUnits, statements: 'each' };
      const line = { what: flatOut(work), units, turn: { count: 1_500 }, rounds: run.rounds(5, 11) };
      measured.push(
        ...(await measureOrders(run, { work, tenants: 1_000, clients: 16, emptyQueues: 0, warmUp }, [line])),
      );
    }
    const ratio = ratiosIn(measured);
    return {
      measured,
      ratios: {
        whole_way_vs_pgboss: ratio(flatOut('webhooks'), total, polling, 'ours'),
        whole_way_vs_graphile: ratio(flatOut('webhooks'), total, graphile, 'ours'),
        handler_flat_out_cpu: ratio(flatOut('handlers'), total, graphile, 'ours'),
        handler_flat_out_delay: ratio(flatOut('handlers'), 'p50', graphile, 'ours'),
      },
    };
  },
};
