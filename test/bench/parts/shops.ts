import { OTHERS, type Measurement, type Run } from '../part';
import type { Work } from '../queue/contender';
import type { Orders, Turn } from '../queue/scenarios/orders';
import type { Scenario } from '../queue/scenarios/scenario';
import type { Order } from '../queue/stage';

export const graphile = 'graphile-worker';
export const polling = 'pg-boss';
export const notified = 'pg-boss with NOTIFY';
export const bull = 'BullMQ';
/** A sender of webhooks that also stores, encrypts, checks and logs. */
export const careful = 'graphile-worker, careful';
export const peerNames = [graphile, polling, notified, bull] as const;
/** The last release, or the build that `--against` names. */
export const before = 'before';

/** These peers, and the careful sender wherever graphile-worker sends webhooks. */
export const withCareful = (peers: readonly string[], work: Work['kind']): readonly string[] =>
  work === 'webhooks' && peers.includes(graphile) ? [...peers, careful] : peers;

export const total = 'CPU of both';
export const cpuUnits = { 'CPU of Node': 'µs each', 'CPU of PostgreSQL': 'µs each', [total]: 'µs each' };

/** Node needs about this many orders, one by one, to optimize the code on their way. */
export const warmUpOrders = 9_000;

/** The same scenario for our application and for those on the other queues, by their names in the tables. */
export function shopsOf({ peers, against }: Run, scenario: Scenario): Record<string, Order> {
  const ours = { contender: 'shop', scenario };
  return {
    ours,
    ...(against !== undefined && { [before]: { ...ours, build: against } }),
    ...Object.fromEntries(peers.map((contender) => [contender, { contender, scenario }])),
  };
}

export interface LineOfTurns<Each extends Turn = Turn> {
  readonly what: string;
  readonly units: Readonly<Record<string, string>>;
  readonly turn: Each;
  readonly rounds: number;
}

export function measureOrders(
  run: Run,
  scenario: Omit<Orders, 'kind' | 'turns'>,
  lines: readonly LineOfTurns[],
  contenders = (orders: Scenario): Record<string, Order> => shopsOf(run, orders),
): Promise<Measurement[]> {
  return measureTurns(run, lines, (turns) => contenders({ ...scenario, kind: 'orders', turns }));
}

/** Starts each application once. They take a turn for each round of each line. */
export async function measureTurns<Each extends Turn>(
  run: Run,
  lines: readonly LineOfTurns<Each>[],
  contenders: (turns: readonly Each[]) => Record<string, Order>,
): Promise<Measurement[]> {
  const turns = lines.flatMap(({ turn, rounds }) => Array.from({ length: rounds }, () => turn));
  const shops = contenders(turns);
  const answers = await run.stage.measureSideBySide(Object.values(shops));
  return lines.flatMap(({ what, units, turn, rounds }) =>
    Object.keys(shops).flatMap((contender, index): Measurement[] => {
      const figures = answers[index]!;
      const rows = Object.entries(units).map(([figure, unit]) => {
        const ofRound = (_: unknown, round: number) => figures[`${turns.indexOf(turn) + round} ${figure}`]!;
        const each = Array.from({ length: rounds }, ofRound).map((value) => Number(value.toPrecision(5)));
        return { what, contender, figure, unit, each };
      });
      return [...rows, { what, contender, figure: OTHERS, each: [figures[OTHERS]!] }];
    }),
  );
}
