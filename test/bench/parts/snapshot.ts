import { type Part, ratiosIn } from '../part';
import type { FleetTurn } from '../queue/scenarios/fleet';
import { warmUpAtRate } from './everyday';
import { queuePart } from './queue-part';
import { cpuUnits, graphile, type LineOfTurns, measureTurns, shopsOf } from './shops';

export const duringBackup = '1,000/s in 50 lanes beside a held snapshot';

/** The three periods in which a recorder and a separate worker run beside the peer's. */
export const backupPeriods = {
  before: '300 per second, before a snapshot',
  during: '300 per second, the first 160 s of a held snapshot',
  end: '300 per second, the last 20 s of a held snapshot',
} as const;

const ordersPerSecond = 300;

/** Each period follows from the ones before it, so it has a single round. */
const period = (what: string, seconds: number, beginsBackup = false): LineOfTurns<FleetTurn> => ({
  what,
  units: { p50: 'ms', p99: 'ms', ...cpuUnits },
  turn: { count: seconds * ordersPerSecond, rate: ordersPerSecond, beginsBackup },
  rounds: 1,
});

/** Has a single contender: it compares two periods of the same run. */
const inLanes = queuePart(
  'snapshot',
  'Sending while a backup runs',
  (run) => {
    const times = run.quick ? { before: 5, held: 45, last: 15 } : { before: 30, held: 120, last: 30 };
    return [
      {
        what: duringBackup,
        units: {
          before: '/s',
          'p99 before': 'ms',
          'at its end': '/s',
          'p99 at its end': 'ms',
          'CPU before': 'µs of PostgreSQL',
          'CPU at its end': 'µs of PostgreSQL',
          'dead rows': '',
        },
        contenders: { ours: { contender: 'ours', scenario: { kind: 'snapshot', rate: 1_000, lanes: 50, ...times } } },
        rounds: run.rounds(1, 1),
      },
    ];
  },
  (_, median) => ({
    held_snapshot: median(duringBackup, 'ours', 'at its end') / median(duringBackup, 'ours', 'before'),
  }),
);

export const snapshotPart: Part = {
  ...inLanes,
  async run(run) {
    const ofLanes = await inLanes.run(run);
    const peers = run.peers.filter((name) => name === graphile);
    const periods = [
      period(backupPeriods.before, 20),
      period(backupPeriods.during, 160, true),
      period(backupPeriods.end, 20),
    ];
    const measured = await measureTurns(run, periods, (turns) =>
      shopsOf(
        { ...run, peers },
        { kind: 'fleet', processes: { recorders: 1, workers: 1 }, warmUp: warmUpAtRate(run), turns },
      ),
    );
    const delayRatio = ratiosIn(measured)(backupPeriods.end, 'p50', graphile, 'ours');
    return {
      measured: [...ofLanes.measured, ...measured],
      ratios: { ...ofLanes.ratios, held_snapshot_delay: delayRatio },
    };
  },
};
