import { type Measurement, type Part, ratiosIn } from '../part';
import type { Orders } from '../queue/scenarios/orders';
import { emptyQueues, lineAt, warmUpAtRate } from './everyday';
import { graphile, measureOrders, total } from './shops';

/** How each set-up differs from one handler, recorded in a transaction of `pg` by the process that runs it. */
export const setUps = {
  emit: { withoutTransaction: true },
  typeorm: { client: 'TypeORM' },
  prisma: { client: 'Prisma' },
} satisfies Record<string, Partial<Orders>>;

export type SetUp = keyof typeof setUps;

export const inSetUp = (name: SetUp): string => `handlers, 200 per second: ${name}`;

export const setUpsPart: Part = {
  name: 'set-ups',
  about: 'Handlers with emit, TypeORM and Prisma',
  async run(run) {
    const measured: Measurement[] = [];
    const peers = run.peers.filter((name) => name === graphile);
    const usual = { work: 'handlers', tenants: 1, clients: 8, emptyQueues, warmUp: warmUpAtRate(run) } as const;
    for (const name of run.setUps) {
      const line = lineAt(run, inSetUp(name), 200);
      measured.push(...(await measureOrders({ ...run, peers }, { ...usual, ...setUps[name] }, [line])));
    }
    const ratio = ratiosIn(measured);
    const ratios = run.setUps.flatMap((name) => [
      [`${name}_cpu`, ratio(inSetUp(name), total, graphile, 'ours')],
      [`${name}_delay`, ratio(inSetUp(name), 'p50', graphile, 'ours')],
    ]);
    return { measured, ratios: Object.fromEntries(ratios) };
  },
};
