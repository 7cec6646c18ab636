import type { PoolClient } from 'pg';
import type { EntitySubscriberInterface, QueryRunner } from 'typeorm';
import type { WorkerDatabase } from '../../../../libs/queue/src/database/connections/worker-database';
import type { DueWork } from '../../../../libs/queue/src/core/delivery/due-work';
import type { Queue } from '../../../../libs/queue/src/database/queue';
import type { WakeUps } from '../../../../libs/queue/src/database/wake-up/wake-ups';
import { CommitWatch } from '../../../../libs/queue/src/database/wake-up/commit-watch';

const other: EntitySubscriberInterface = {};
const start = (committed: WakeUps['committed'] = () => {}, database = {} as WorkerDatabase) => {
  const subscribers = [other];
  const wakeUps = { committed } as WakeUps;
  const watch = new CommitWatch({ dataSource: { subscribers }, start: {} } as unknown as Queue, wakeUps, database);
  return { subscribers, watch, wakeUps };
};

it('keeps other subscribers, even if it is stopped before starting, or twice', () => {
  const { subscribers, watch } = start();
  watch.stop();
  expect(subscribers).toEqual([other]);
  watch.start();
  expect(subscribers).toEqual([other, watch]);
  watch.stop();
  watch.stop();
  expect(subscribers).toEqual([other]);
});

it('reports what a transaction recorded once, at the commit, not at the end of a savepoint', () => {
  const told = jest.fn();
  const { watch } = start(told);
  const queryRunner = { isTransactionActive: true } as { isTransactionActive: boolean } & QueryRunner;
  watch.note({ connection: queryRunner, xid: undefined }, [{ channel: 'a', path: 'plain', count: 2 }]);
  watch.afterTransactionRollback({ queryRunner });
  watch.note({ connection: queryRunner, xid: undefined }, [
    { channel: 'a', path: 'plain', count: 1 },
    { channel: 'a', path: 'lane', count: 1 },
  ]);
  watch.afterTransactionCommit({ queryRunner });
  expect(told).not.toHaveBeenCalled();
  queryRunner.isTransactionActive = false;
  watch.afterTransactionCommit({ queryRunner });
  watch.afterTransactionCommit({ queryRunner });
  expect(told.mock.calls).toEqual([
    [
      [
        { channel: 'a', path: 'plain', count: 3 },
        { channel: 'a', path: 'lane', count: 1 },
      ],
    ],
  ]);
});

it('reports nothing after a rollback', () => {
  const told = jest.fn();
  const { watch } = start(told);
  const queryRunner = { isTransactionActive: false } as QueryRunner;
  watch.note({ connection: queryRunner, xid: undefined }, [{ channel: 'a', path: 'plain', count: 1 }]);
  watch.afterTransactionRollback({ queryRunner });
  watch.note({ connection: queryRunner, xid: undefined }, []);
  watch.afterTransactionCommit({ queryRunner });
  expect(told).not.toHaveBeenCalled();
});

describe('many commits', () => {
  const one: DueWork[] = [{ channel: 'a', path: 'lane', count: 1 }];
  const query = async (_name: string, _text: string, [xids]: [string[]]) =>
    xids.map((xid) => ({ xid, status: 'committed' }));
  const commit = {
    TypeORM(watch: CommitWatch) {
      const queryRunner = { isTransactionActive: false } as QueryRunner;
      watch.note({ connection: queryRunner, xid: undefined }, one);
      watch.afterTransactionCommit({ queryRunner });
    },
    pg: (watch: CommitWatch) => watch.note({ connection: {}, xid: String(performance.now()) }, one),
  };

  beforeEach(() => jest.useFakeTimers());
  afterEach(() => jest.useRealTimers());

  /**
   * Commits for a second.
   *
   * @returns the number of wake-ups, and the longest wait for one in ms
   */
  async function commitEvery(ms: number, client: keyof typeof commit) {
    const waiting: number[] = [];
    let [wakeUps, longest] = [0, 0];
    const committed = ([work]: readonly DueWork[]) => {
      wakeUps += 1;
      longest = Math.max(longest, performance.now() - waiting.splice(0, work!.count)[0]!);
    };
    const { watch } = start(committed, { query } as unknown as WorkerDatabase);
    for (let time = 0; time < 1_000; time += ms) {
      waiting.push(performance.now());
      commit[client](watch);
      await jest.advanceTimersByTimeAsync(ms);
    }
    await jest.advanceTimersByTimeAsync(40);
    expect(waiting).toEqual([]);
    return { wakeUps, longest };
  }

  describe.each(['TypeORM', 'pg'] as const)('with %s', (client) => {
    it('wake the workers at once at 200 per second', async () => {
      expect(await commitEvery(5, client)).toEqual({ wakeUps: 200, longest: client === 'pg' ? 1 : 0 });
    });

    it('share wake-ups at 1,000 per second, and wait for 40 ms at most', async () => {
      const { wakeUps, longest } = await commitEvery(1, client);
      expect(wakeUps).toBeLessThanOrEqual(30);
      expect(longest).toBeLessThanOrEqual(40);
    });

    it('are all reported before the wake-ups stop', async () => {
      const told = jest.fn();
      const { watch, wakeUps } = start(told, { query } as unknown as WorkerDatabase);
      watch.start();
      commit[client](watch);
      await jest.advanceTimersByTimeAsync(1);
      commit[client](watch);
      expect(told).toHaveBeenCalledTimes(1);
      await wakeUps.beforeStop!();
      expect(told.mock.calls).toEqual([[one], [one]]);
    });
  });
});

describe('a transaction of another client than TypeORM', () => {
  const connection = {};
  const due: DueWork[] = [{ channel: 'a', path: 'plain', count: 1 }];
  /** What PostgreSQL says about each transaction. */
  let states: Record<string, string>;
  let looks: number;
  let told: jest.Mock;
  let watch: CommitWatch;

  beforeEach(() => {
    jest.useFakeTimers();
    states = {};
    looks = 0;
    told = jest.fn();
    const query = async (_name: string, _text: string, [xids]: [string[]]): Promise<object[]> => {
      looks += 1;
      if (states.all === 'unreachable') throw new Error('ECONNREFUSED');
      return xids.map((xid) => ({ xid, status: states[xid] }));
    };
    ({ watch } = start(told, { query } as unknown as WorkerDatabase));
  });

  afterEach(() => jest.useRealTimers());

  it('wakes workers soon after its commit, and not after a rollback', async () => {
    states = { 1: 'in progress', 2: 'in progress', 3: 'in progress' };
    watch.note({ connection, xid: '1' }, due);
    watch.note({ connection, xid: '1' }, due);
    watch.note({ connection, xid: '2' }, due);
    await jest.advanceTimersByTimeAsync(20);
    watch.note({ connection, xid: '3' }, due);
    await jest.advanceTimersByTimeAsync(5);
    expect(told).not.toHaveBeenCalled();
    states = { 1: 'committed', 2: 'aborted', 3: 'in progress' };
    await jest.advanceTimersByTimeAsync(30);
    expect(told.mock.calls).toEqual([[[{ ...due[0], count: 2 }]]]);
  });

  it("wakes workers too if its client of pg doesn't show the server's replies, as with pg-native", async () => {
    states = { 1: 'committed' };
    watch.note({ connection, xid: '1', pgClient: {} as PoolClient }, due);
    await jest.advanceTimersByTimeAsync(20);
    expect(told.mock.calls).toEqual([[due]]);
  });

  it('is left to the polls after about a second', async () => {
    states = { 1: 'in progress' };
    watch.note({ connection, xid: '1' }, due);
    await jest.advanceTimersByTimeAsync(2_000);
    expect(looks).toBeLessThan(15);
    const before = looks;
    states = { 1: 'committed' };
    await jest.advanceTimersByTimeAsync(10_000);
    expect([looks, told.mock.calls]).toEqual([before, []]);
  });

  it('is left to the polls if PostgreSQL can’t be reached, and after the module has stopped', async () => {
    states = { all: 'unreachable' };
    watch.note({ connection, xid: '1' }, due);
    await jest.advanceTimersByTimeAsync(1_000);
    expect(looks).toBe(1);
    states = { 2: 'committed' };
    watch.note({ connection, xid: '2' }, due);
    watch.stop();
    await jest.advanceTimersByTimeAsync(1_000);
    expect([looks, told.mock.calls]).toEqual([1, []]);
  });
});
