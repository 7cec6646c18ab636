import { type MedianOf, mediansIn, type Part, type RatioOf, type Ratios, ratiosIn, type Run } from '../part';
import type { Fleet, FleetTurn } from '../queue/scenarios/fleet';
import { warmUpAtRate } from './everyday';
import { cpuUnits, graphile, type LineOfTurns, measureTurns, notified, shopsOf, total } from './shops';

export const inProduction = {
  oneProcess: 'one process, a 60 ms handler, 200 per second',
  separate20: 'a recorder and a worker, 20 per second',
  separate200: 'a recorder and a worker, 200 per second',
  recorders: 'six recorders and a worker, a 30 ms handler, 200 per second',
  replicas: 'eight replicas, a 400 ms handler, 200 per second',
  transactional: 'a transactional UPDATE, 100 per second',
} as const;

export const backlogs = {
  oneProcess: "a handler's backlog, default options",
  manyHandlers: 'a backlog of 100 handlers',
  replicas: "a handler's backlog, eight replicas",
  transactional: 'a backlog of transactional UPDATEs',
} as const;

type Line = LineOfTurns<FleetTurn>;

const costs = { ...cpuUnits, statements: 'each' };

/** Turns of five seconds, so that one holds several of the pauses that make up a 99th percentile. */
const arriving = (run: Run, what: string, rate: number, takes = 0): Line => ({
  what,
  units: { p50: 'ms', p90: 'ms', p99: 'ms', ...costs },
  turn: { count: 5 * rate, rate, takes },
  rounds: run.rounds(3, 11),
});

const backlog = (run: Run, what: string, { count = 8_000, quickRounds = 3 } = {}): Line => ({
  what,
  units: { rate: '/s', ...costs },
  turn: { count, isBacklog: true },
  rounds: run.rounds(quickRounds, 7),
});

interface Production extends Pick<Part, 'name' | 'about'>, Pick<Fleet, 'processes' | 'options'> {
  readonly peer: string;
  readonly warmUp: (run: Run) => readonly FleetTurn[];
  readonly lines: (run: Run) => readonly Line[];
  readonly ratios: (ratio: RatioOf, median: MedianOf) => Ratios;
}

/** Starts the processes once for all lines. */
const partOf = ({ name, about, peer, warmUp, lines, ratios, ...fleet }: Production): Part => ({
  name,
  about,
  async run(run) {
    const peers = run.peers.filter((each) => each === peer);
    const measured = await measureTurns(run, lines(run), (turns) =>
      shopsOf({ ...run, peers }, { ...fleet, kind: 'fleet', warmUp: warmUp(run), turns }),
    );
    return { measured, ratios: ratios(ratiosIn(measured), mediansIn(measured)) };
  },
});

const usual = { peer: graphile, warmUp: warmUpAtRate };

export const productionParts: readonly Part[] = [
  partOf({
    ...usual,
    name: 'one-process',
    about: 'One process with a handler that takes 60 ms, and with a backlog',
    processes: { replicas: 1 },
    lines: (run) => [arriving(run, inProduction.oneProcess, 200, 60), backlog(run, backlogs.oneProcess)],
    ratios: (ratio) => ({
      busy_delay: ratio(inProduction.oneProcess, 'p50', graphile, 'ours'),
      busy_cpu: ratio(inProduction.oneProcess, total, graphile, 'ours'),
      handler_backlog: ratio(backlogs.oneProcess, 'rate', 'ours', graphile),
    }),
  }),
  partOf({
    ...usual,
    name: 'separate',
    about: 'A recorder and a separate worker, at 20 and 200 per second',
    processes: { recorders: 1, workers: 1 },
    lines: (run) => [arriving(run, inProduction.separate200, 200), arriving(run, inProduction.separate20, 20)],
    ratios: (ratio, median) => ({
      separate_cpu: ratio(inProduction.separate200, total, graphile, 'ours'),
      separate_delay: ratio(inProduction.separate200, 'p50', graphile, 'ours'),
      separate_20_delay: ratio(inProduction.separate20, 'p50', graphile, 'ours'),
      separate_20_spread:
        median(inProduction.separate20, 'ours', 'p90') / median(inProduction.separate20, 'ours', 'p50'),
    }),
  }),
  partOf({
    ...usual,
    name: 'recorders',
    about: 'Six recorders and a worker, with a handler that takes 30 ms',
    processes: { recorders: 6, workers: 1 },
    lines: (run) => [arriving(run, inProduction.recorders, 200, 30)],
    ratios: (ratio) => ({
      recorders_delay: ratio(inProduction.recorders, 'p50', graphile, 'ours'),
      recorders_p99: ratio(inProduction.recorders, 'p99', graphile, 'ours'),
    }),
  }),
  partOf({
    ...usual,
    name: 'replicas',
    about: 'Eight replicas with a handler that takes 400 ms, and with a backlog',
    processes: { replicas: 8 },
    lines: (run) => [
      arriving(run, inProduction.replicas, 200, 400),
      backlog(run, backlogs.replicas, { quickRounds: 1 }),
    ],
    ratios: (ratio) => ({
      replicas_delay: ratio(inProduction.replicas, 'p50', graphile, 'ours'),
      replicas_p99: ratio(inProduction.replicas, 'p99', graphile, 'ours'),
      replicas_backlog: ratio(backlogs.replicas, 'rate', 'ours', graphile),
    }),
  }),
  partOf({
    peer: graphile,
    name: 'many-handlers',
    about: 'A backlog that is spread over 100 handlers',
    processes: { replicas: 1 },
    options: { types: 100 },
    warmUp: () => [{ count: 8_000, isBacklog: true }],
    lines: (run) => [backlog(run, backlogs.manyHandlers, { quickRounds: 1 })],
    ratios: (ratio) => ({ many_handlers_backlog: ratio(backlogs.manyHandlers, 'rate', 'ours', graphile) }),
  }),
  partOf({
    peer: notified,
    name: 'transactional',
    about: 'Transactional handlers at 100 per second, and with a backlog',
    processes: { replicas: 1 },
    options: { isTransactional: true },
    warmUp: () => [{ count: 3_000 }, { count: 300, rate: 100 }],
    lines: (run) => [
      arriving(run, inProduction.transactional, 100),
      backlog(run, backlogs.transactional, { count: 2_000 }),
    ],
    ratios: (ratio) => ({
      transactional_delay: ratio(inProduction.transactional, 'p50', notified, 'ours'),
      transactional_p99: ratio(inProduction.transactional, 'p99', notified, 'ours'),
      transactional_vs_pgboss: ratio(backlogs.transactional, 'rate', 'ours', notified),
    }),
  }),
];
