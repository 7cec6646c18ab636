import { Client } from 'pg';
import { Logger } from '@nestjs/common';
import { WorkerDatabase } from '../../../libs/queue/src/database/connections/worker-database';
import { useApp } from '../../support/fixture';
import { until } from '../../support/until';

describe('an outage is logged with two lines, even if statements from before it end later', () => {
  let workers: WorkerDatabase;
  let killer: Client;
  let said: string[];

  const { database } = useApp({
    async tearDown() {
      jest.restoreAllMocks();
      await workers.close();
      await killer.end();
    },
  });

  beforeEach(async () => {
    killer = new Client({ connectionString: database.url });
    await killer.connect();
    workers = new WorkerDatabase({ connectionString: database.url, max: 3 });
    said = [];
    const say = (text: unknown): void => void said.push(String(text));
    jest.spyOn(Logger.prototype, 'error').mockImplementation(say);
    jest.spyOn(Logger.prototype, 'log').mockImplementation(say);
  });

  const away = expect.stringMatching(/^PostgreSQL does not respond/) as string;
  const back = expect.stringMatching(/^PostgreSQL responds again/) as string;

  /** A statement that ends when its advisory lock is released or its connection is lost. */
  const gated = (gate: number) =>
    workers.query(`gated_${gate}`, `SELECT pg_advisory_xact_lock_shared(${gate}) /* gate ${gate} */`, []).then(
      () => 'answered',
      () => 'failed',
    );
  const close = (gate: number) => killer.query('SELECT pg_advisory_lock($1)', [gate]);
  const open = (gate: number) => killer.query('SELECT pg_advisory_unlock($1)', [gate]);
  const end = (gate: number) =>
    killer.query(
      `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE datname = current_database() AND pid <> pg_backend_pid() AND query LIKE $1`,
      [`%/* gate ${gate} */`],
    );
  const untilWaiting = (count: number) =>
    until('the statements wait at their gates', async () => {
      const { rowCount } = await killer.query(
        `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'`,
      );
      return rowCount === count;
    });
  /** Runs statements that wait for the locks 1 to `count`, and terminates the connection of the first. */
  async function loseFirstOf(count: number): Promise<Promise<string>[]> {
    const gates = Array.from({ length: count }, (_, index) => index + 1);
    for (const each of gates) await close(each);
    const statements = gates.map(gated);
    await untilWaiting(count);
    await end(1);
    return statements;
  }
  const ask = () => workers.query('ask', 'SELECT 1', []);
  const untilBack = () =>
    until('the recovery is logged', async () => {
      await ask();
      return said.length > 1;
    });

  it('a response to an earlier statement does not end the outage', async () => {
    const [first, second] = await loseFirstOf(2);
    expect(await first).toBe('failed');
    expect(said).toEqual([away]);
    await open(2);
    expect(await second).toBe('answered');
    expect(said).toEqual([away]);
    await untilBack();
    expect(said).toEqual([away, back]);
  });

  it('a response within the first moments, while the server is still stopping, does not end the outage', async () => {
    // With a stopped clock, the first moment never ends.
    const failedAt = performance.now();
    const clock = jest.spyOn(performance, 'now').mockReturnValue(failedAt);
    const [first] = await loseFirstOf(1);
    expect(await first).toBe('failed');
    clock.mockReturnValue(failedAt + 1);
    await ask();
    await ask();
    expect(said).toEqual([away]);
    clock.mockRestore();
    await untilBack();
    expect(said).toEqual([away, back]);
  });

  it('an earlier statement that fails after the recovery is not a new outage', async () => {
    const [first, second] = await loseFirstOf(2);
    expect(await first).toBe('failed');
    await untilBack();
    await end(2);
    expect(await second).toBe('failed');
    expect(said).toEqual([away, back]);
    // The next outage is logged.
    await close(3);
    const third = gated(3);
    await untilWaiting(1);
    await end(3);
    expect(await third).toBe('failed');
    expect(said).toEqual([away, back, away]);
  });
});
