import { type Part, ratiosIn } from '../part';
import { emptyQueues, lineAt, warmUpAtRate } from './everyday';
import { careful, graphile, measureOrders, total, withCareful } from './shops';

export const besideCareful = (rate: number): string => `webhooks beside a careful sender, ${rate} per second`;

export const carefulPart: Part = {
  name: 'careful',
  about: 'Webhooks beside a plain sender, and one that also stores, encrypts, checks and logs',
  async run(run) {
    const peers = withCareful(
      run.peers.filter((name) => name === graphile),
      'webhooks',
    );
    // The highest rate follows the warm-up.
    const lines = run.rates.toSorted((a, b) => b - a).map((rate) => lineAt(run, besideCareful(rate), rate));
    const scenario = { work: 'webhooks', tenants: 200, clients: 8, emptyQueues, warmUp: warmUpAtRate(run) } as const;
    // The part `everyday` compares the same work with the last release.
    const measured = await measureOrders({ ...run, peers, against: undefined }, scenario, lines);
    const ratio = (rate: number, figure: string): number =>
      ratiosIn(measured)(besideCareful(rate), figure, careful, 'ours');
    return {
      measured,
      ratios: { careful_20_cpu: ratio(20, total), careful_200_cpu: ratio(200, total) },
    };
  },
};
