import { join } from 'node:path';
import { ScheduleModule } from '@nestjs/schedule';
import type { TestingModule } from '@nestjs/testing';
import {
  DeliveriesModule,
  type DeliveriesOptions,
  type Delivery,
  DeliveryChannel,
  DeliveryRecorder,
  DeliveryWorkers,
  failed,
} from 'nest-deliveries';
import { Pool, type PoolClient } from 'pg';
import { startApp } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import { runTs, type TsChildEnd } from '../../support/ts-child';

const { database } = useApp({ database: 'shared', empty: true });

/** Runs a file in a process that can't load TypeORM. */
const runWithout = (file: string, ...args: string[]): Promise<TsChildEnd> =>
  runTs(file, {
    args,
    env: { DATABASE_URL: database.url, NODE_OPTIONS: `--require ${join(__dirname, 'hide-typeorm.cjs')}` },
  });

it('every entry point loads, and an application with pg records, sends and shows its deliveries', async () => {
  const { code, stdout, stderr } = await runWithout(join(__dirname, 'application.ts'));
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  expect(JSON.parse(stdout)).toEqual({
    outcomes: ['email succeeded', 'letter failed', 'letter succeeded', 'letter succeeded', 'webhooks succeeded'],
    emails: 1,
    webhooks: 1,
    pages: [200, 200],
    listed: 3,
    // `onFailed` has deleted the other one.
    people: [{ name: 'ada' }],
    health: 'up',
    drained: ['succeeded'],
  });
});

it('has a command line', async () => {
  const { code, stdout, stderr } = await runWithout('test/docs/quick-start/cli.ts', 'list', '--json');
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  expect((JSON.parse(stdout) as { deliveries: unknown[] }).deliveries.length).toBeGreaterThan(0);
});

describe('the transaction of onFailed and recorder.transaction', () => {
  @DeliveryChannel({ name: 'note', maxAge: '1d' })
  class Notes {
    deliveries(): [] {
      return [];
    }

    send() {
      return Promise.resolve(failed('never'));
    }

    async onFailed({ payload }: Delivery, tx: PoolClient): Promise<void> {
      await tx.query('INSERT INTO failures VALUES ($1, current_setting($2))', [payload, 'application_name']);
    }
  }

  let app: TestingModule;
  const start = async (options: DeliveriesOptions): Promise<DeliveryRecorder> => {
    const deliveries = DeliveriesModule.forRoot({ connection: database.url, run: [], metrics: false, ...options });
    app = await startApp({ imports: [ScheduleModule.forRoot(), deliveries], providers: [Notes] });
    return app.get(DeliveryRecorder);
  };
  /** Records and sends a delivery that fails, and returns the names of the connections that wrote both rows. */
  const written = async (recorder: DeliveryRecorder, note: string): Promise<unknown> => {
    await recorder.transaction(async (tx: PoolClient) => {
      await tx.query("INSERT INTO failures VALUES ($1, current_setting('application_name'))", [note]);
      await recorder.enqueue(tx, Notes, { destination: 'd', payload: note });
    });
    await app.get(DeliveryWorkers).sendDue();
    const rows = await database.query('SELECT application FROM failures WHERE note = $1', [note]);
    return rows.map(({ application }) => application);
  };

  beforeAll(() => database.query('CREATE TABLE failures (note text, application text)'));
  afterEach(() => app.close());

  it('is one of a pg client', async () => {
    const own = 'nest-deliveries transactions';
    const recorder = await start({});
    expect(await written(recorder, 'a')).toEqual([own, own]);
    const failing = recorder.transaction(async (tx: PoolClient) => {
      await tx.query("INSERT INTO failures VALUES ('lost')");
      throw new Error('rolled back');
    });
    await expect(failing).rejects.toThrow('rolled back');
    expect(await written(recorder, 'lost')).toEqual([own, own]);
  });

  it('is opened by the option transaction', async () => {
    const pool = new Pool({ connectionString: database.url, application_name: 'the shop' });
    const recorder = await start({
      standaloneCalls: 'direct',
      transaction: async (run) => {
        const client = await pool.connect();
        await client.query('BEGIN');
        await run(client);
        await client.query('COMMIT');
        client.release();
      },
    });
    expect(await written(recorder, 'b')).toEqual(['the shop', 'the shop']);
    const serializable = recorder.transaction(() => Promise.resolve(), { isolation: 'SERIALIZABLE' });
    await expect(serializable).rejects.toThrow(/isolation can't be "SERIALIZABLE" here/);
    await pool.end();
  });

  it('must be run by the option transaction', async () => {
    const recorder = await start({ transaction: () => Promise.resolve(), standaloneCalls: 'direct' });
    await expect(recorder.transaction(() => Promise.resolve())).rejects.toThrow(/transaction must run the function/);
  });
});
