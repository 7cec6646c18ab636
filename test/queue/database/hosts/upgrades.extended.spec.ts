import { execFileSync } from 'node:child_process';
import { runCommand } from '../../../support/operators/commands';
import { enqueue } from '../../../support/channels/enqueue';
import { scriptedChannel, type ScriptedChannel } from '../../../support/channels/scripted-channel';
import { type DeliveriesApp, startDeliveriesApp, type TestOptions } from '../../../support/deliveries-app';
import { longTest } from '../../../support/long-run';
import { createTestDatabase } from '../../../support/test-database';
import { until } from '../../../support/until';
import { psql, routeTo, type Server, Servers } from './servers';

const servers = new Servers();
let mail: ScriptedChannel;

beforeEach(() => {
  mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
});
afterEach(() => servers.close());

async function start(url: string, options: TestOptions = {}): Promise<DeliveriesApp> {
  const app = await startDeliveriesApp(url, [mail.type], { listen: false, ...options });
  servers.atEnd(() => app.close());
  return app;
}

const pausesOf = async (app: DeliveriesApp): Promise<string[]> =>
  (await app.operations.pauses()).map(({ reason }) => reason);

async function doctorOnPauses(url: string): Promise<string> {
  const { stdout } = await runCommand(['doctor', '--json'], url);
  const { findings } = JSON.parse(stdout) as { findings: { topic: string; text: string }[] };
  return findings.find(({ topic }) => topic === 'pauses')!.text;
}

async function sendsOne(app: DeliveriesApp): Promise<void> {
  const [id] = await enqueue(app, mail, [{}]);
  await until('it is sent', () => mail.calls.some((call) => call.id === id));
}

test('sending goes on after pg_upgrade, in a running process and in the next one', async () => {
  const old = await servers.start();
  const running = await start(old.url, { migrate: true });
  await sendsOne(running);
  const { url } = await servers.upgrade(old);
  await sendsOne(running);
  expect(await doctorOnPauses(url)).toBe('No channel is paused.');
  const next = await start(url);
  expect(await pausesOf(next)).toEqual([]);
  await sendsOne(next);
});

test('a table that was rewritten in place, as by pg_repack, is no copy', async () => {
  const database = await createTestDatabase();
  servers.atEnd(() => database.drop());
  const app = await start(database.url);
  await sendsOne(app);
  await database.query(
    'ALTER TABLE deliveries.database_identity ALTER system_identifier TYPE text USING system_identifier || $$$$',
  );
  await sendsOne(app);
  expect(await pausesOf(await start(database.url))).toEqual([]);
});

describe('a dump that gets the OIDs of its original on another cluster', () => {
  const oids = `SELECT oid, 'deliveries.database_identity'::regclass::oid FROM pg_database WHERE datname = current_database()`;
  const xmin = 'SELECT xmin FROM deliveries.database_identity';
  const dumpOf = (url: string): string =>
    execFileSync('pg_dump', ['--no-owner', url], { encoding: 'utf8', maxBuffer: Infinity });
  const kept = new Servers();
  let production: Server;
  let dump: string;

  /** Production is itself a restore, so the next restore creates the same objects in the same order. */
  beforeAll(async () => {
    mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
    const first = await createTestDatabase();
    kept.atEnd(() => first.drop());
    production = await kept.start();
    psql(production.url, dumpOf(first.url), '--single-transaction');
    psql(production.url, 'SELECT pg_current_xact_id();'.repeat(20));
    const app = await startDeliveriesApp(production.url, [mail.type], { listen: false, workers: 0 });
    await app.workers.sendDue();
    await enqueue(app, mail, [{}]);
    await app.close();
    dump = dumpOf(production.url);
  });
  afterAll(() => kept.close());

  async function restored(before: (url: string) => unknown = () => undefined): Promise<Server> {
    const copy = await servers.start();
    before(copy.url);
    psql(copy.url, dump, '--single-transaction');
    expect(psql(copy.url, oids)).toBe(psql(production.url, oids));
    return copy;
  }

  async function expectPaused(url: string): Promise<void> {
    expect(await doctorOnPauses(url)).toMatch(/^This database is a copy/);
    expect(await pausesOf(await start(url))).toEqual(['copied_database']);
    expect(mail.calls).toEqual([]);
  }

  test('is paused by a process that was running when its address changed', async () => {
    const copy = await restored();
    const route = await routeTo(production.url);
    servers.atEnd(() => route.close());
    psql(production.url, `UPDATE deliveries.deliveries SET due_at = now() + interval '1 h'`);
    const app = await start(production.url, { connection: { connectionString: route.url } });
    route.pointAt(copy.port);
    route.forget('reset');
    const isPaused = (): boolean => psql(copy.url, 'SELECT reason FROM deliveries.delivery_pauses') !== '';
    await until('it is paused or sent', () => isPaused() || mail.calls.length > 0);
    expect(mail.calls).toEqual([]);
    await app.operations.resume({ channel: '*' }, { actor: 'ada' });
    await until('it is sent', () => mail.calls.length === 1);
  });

  test('is paused, even if its restore has the transaction id that the original has stored', async () => {
    const wanted = Number(psql(production.url, xmin));
    const next = (url: string): number => Number(psql(url, 'SELECT pg_current_xact_id()')) + 1;
    const copy = await restored((url) => psql(url, 'SELECT pg_current_xact_id();'.repeat(wanted - next(url))));
    expect(Number(psql(copy.url, xmin))).toBe(wanted);
    await expectPaused(copy.url);
  });

  longTest('is still a copy after pg_upgrade', async () => {
    const { url } = await servers.upgrade(await restored());
    expect(psql(url, oids)).toBe(psql(production.url, oids));
    await expectPaused(url);
  });
});
