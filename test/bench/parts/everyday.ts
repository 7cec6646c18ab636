import { mediansIn, ratiosIn, type Measurement, type Part, type Run } from '../part';
import type { Work } from '../queue/contender';
import type { Turn } from '../queue/scenarios/orders';
import { cpuUnits, graphile, type LineOfTurns, measureOrders, total, warmUpOrders } from './shops';

export const everydayRates = [20, 200] as const;
export const atRate = (work: Work['kind'], rate: number): string => `${work}, ${rate} per second`;

/** With the one that is used, an application has five. */
export const emptyQueues = 4;

const units = { p50: 'ms', p90: 'ms', ...cpuUnits, statements: 'each' };

/** A busy process takes other paths through the code, so the warm-up ends at a rate. */
export const warmUpAtRate = ({ quick }: Run): Turn[] => [
  { count: warmUpOrders },
  { count: quick ? 600 : 3_000, rate: 100 },
];

/** Many short turns, because a delay differs by a third between rounds. */
export const lineAt = (run: Run, what: string, rate: number): LineOfTurns => ({
  what,
  units,
  turn: { count: Math.max(60, rate * 2), rate },
  rounds: run.rounds(7, 25),
});

export const everydayPart: Part = {
  name: 'everyday',
  about: 'Webhooks and handlers at 20 and 200 per second',
  async run(run) {
    const measured: Measurement[] = [];
    const warmUp = warmUpAtRate(run);
    for (const work of run.kinds) {
      // The highest rate follows the warm-up.
      const lines = run.rates.toSorted((a, b) => b - a).map((rate) => lineAt(run, atRate(work, rate), rate));
      measured.push(...(await measureOrders(run, { work, tenants: 200, clients: 8, emptyQueues, warmUp }, lines)));
    }
    const ratio = (work: Work['kind'], rate: number, figure: string): number =>
      ratiosIn(measured)(atRate(work, rate), figure, graphile, 'ours');
    return {
      measured,
      ratios: {
        webhook_20_cpu: ratio('webhooks', 20, total),
        webhook_20_delay: ratio('webhooks', 20, 'p50'),
        webhook_200_cpu: ratio('webhooks', 200, total),
        webhook_200_delay: ratio('webhooks', 200, 'p50'),
        webhook_20_statements: mediansIn(measured)(atRate('webhooks', 20), 'ours', 'statements'),
        handler_20_cpu: ratio('handlers', 20, total),
        handler_20_delay: ratio('handlers', 20, 'p50'),
        handler_200_cpu: ratio('handlers', 200, total),
        handler_200_delay: ratio('handlers', 200, 'p50'),
      },
    };
  },
};
