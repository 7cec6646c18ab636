import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { DeliveriesHealthIndicator, DeliveryDrainer, failed, Obstacles } from 'nest-deliveries';
import { RecordedLeases } from '../../../libs/queue/src/recording/lease/recorded-leases';
import { UnstoredOutcomes } from '../../../libs/queue/src/workers/settle/unstored-outcomes';
import { handlerOf, orderPaid, orders } from '../../support/handlers/handlers';
import { type DeliveriesApp, shortLease, type TestOptions } from '../../support/deliveries-app';
import { record, useApp } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { captureLog } from '../../support/captured-log';
import { enqueue } from '../../support/channels/enqueue';
import { countByStatus } from '../../support/database/rows';
import { scriptedChannel } from '../../support/channels/scripted-channel';
import { longOnly } from '../../support/long-run';

const fixture = useApp();
const { database } = fixture;
let app: DeliveriesApp;
let lines: string[];
/** The orders whose handler has run. */
let runs: string[];

beforeEach(async () => {
  await database.query('CREATE SEQUENCE refusals');
  runs = [];
});

const invoice = handlerOf(orderPaid, { name: 'invoice', concurrency: 5 }, async ({ orderId }) => {
  runs.push(orderId);
  await delay(20);
});

/**
 * Only its first five runs end before the workers are suspended, however long PostgreSQL takes to refuse their
 * outcomes.
 */
function invoiceUntilHeld(): typeof invoice {
  const refused = jest.spyOn(UnstoredOutcomes.prototype, 'add');
  let hasHeld = false;
  fixture.onCleanup(() => refused.mockRestore());
  return handlerOf(orderPaid, { name: 'invoice', concurrency: 5, sendTimeout: '1m' }, async ({ orderId }) => {
    if (runs.push(orderId) > 5) {
      await until(
        'the workers are suspended',
        () => (hasHeld ||= refused.mock.contexts.some((each) => each.suspendsWorkers)),
      );
    }
  });
}

async function start(options: TestOptions = {}, provider = invoice): Promise<void> {
  app = await fixture.start([provider], { pollInterval: 200, ...options });
  lines = captureLog();
}

const outcomes = `new.status <> 'pending'`;
const refuse = (code: string, when = outcomes) =>
  database.query(`
    CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$
      BEGIN PERFORM nextval('public.refusals'); RAISE 'refused' USING ERRCODE = '${code}'; END $$;
    CREATE TRIGGER refuse BEFORE UPDATE ON deliveries.deliveries FOR EACH ROW WHEN (${when}) EXECUTE FUNCTION refuse()`);
const accept = () => database.query('DROP FUNCTION refuse CASCADE');
const refusals = async () => (await database.query<{ n: number }>('SELECT last_value::int AS n FROM refusals'))[0]!.n;
const untilRefused = (times: number) => until(`${times} refusals`, async () => (await refusals()) >= times);
const untilStored = (count: number, status = 'succeeded') =>
  until(`${count} have ${status}`, async () => (await countByStatus(database))[status] === count);
const untilOver = () => until('it is over', () => app.module.get(Obstacles).current.length === 0);
const untilLeasesExpire = () =>
  until('the leases have expired', async () => {
    const valid = await database.query('SELECT FROM deliveries.deliveries WHERE lease_expires_at > now()');
    return valid.length === 0;
  });
const leased = async () =>
  (await database.query('SELECT FROM deliveries.deliveries WHERE claim_token IS NOT NULL')).length;

const diskFull =
  'PostgreSQL cannot store data: its disk is full (53100). Free some space, or enlarge the disk. ' +
  'Workers take no new deliveries while they cannot store outcomes.';

test('a full disk is logged once, and workers take nothing new until they can store their outcomes', async () => {
  await start(shortLease, invoiceUntilHeld());
  app.module.get(RecordedLeases).warmUp = 0;
  await refuse('53100');
  await record(app, ...orders(100));
  await untilRefused(6);
  const taken = await leased();
  expect(taken).toBeLessThan(50);

  await app.recorder.emit(orderPaid({ orderId: 'later' }));
  await untilLeasesExpire();
  await untilRefused((await refusals()) + 3);
  expect([await leased(), runs.length]).toEqual([taken, taken]);
  expect(lines).toEqual([diskFull]);
  const health = app.module.get(DeliveriesHealthIndicator);
  expect((await health.readiness()).deliveries).toMatchObject({ degraded: expect.arrayContaining([diskFull]) });
  // A restart would lose the outcomes.
  expect(app.workers.pulses().map(({ claiming }) => claiming)).toEqual([0]);
  expect(await app.operations.situation()).toMatchObject({ problem: expect.stringContaining('its disk is full') });

  await accept();
  await untilStored(101);
  await untilOver();
  expect(runs).toHaveLength(101);
  expect(lines).toEqual([diskFull, 'PostgreSQL has disk space again. Workers continue.']);
}, 60_000);

test('a shortage that ends between the tries of two outcomes repeats neither delivery', async () => {
  await start(shortLease);
  await refuse('53100');
  await record(app, ...orders(2));
  await untilRefused(4);
  await untilLeasesExpire();

  // The last refusal is that of the first outcome that is tried alone.
  await database.query(`
    DROP FUNCTION refuse CASCADE;
    CREATE SEQUENCE single_tries;
    CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$
      DECLARE outcomes int := (SELECT count(*) FROM written WHERE status <> 'pending');
      BEGIN
        IF outcomes = 0 THEN RETURN NULL; END IF;
        IF outcomes = 1 AND nextval('public.single_tries') > 1 THEN RETURN NULL; END IF;
        RAISE 'refused' USING ERRCODE = '53100';
      END $$;
    CREATE TRIGGER refuse AFTER UPDATE ON deliveries.deliveries REFERENCING NEW TABLE AS written
      FOR EACH STATEMENT EXECUTE FUNCTION refuse()`);
  await untilStored(2);
  expect(runs).toHaveLength(2);
}, 60_000);

test('an idle handler gets no recorded lease while the outcomes of others cannot be stored', async () => {
  await start();
  app.module.get(RecordedLeases).warmUp = 0;
  await refuse('53100');
  await record(app, ...orders(2));
  await untilRefused(4);
  await app.recorder.emit(orderPaid({ orderId: 'later' }));
  expect(await leased()).toBe(2);
  await accept();
  await untilStored(3);
});

test.each([
  ...longOnly<[string, string]>(
    ['53200', 'PostgreSQL is out of memory (53200).'],
    ['53400', 'PostgreSQL has reached a configured limit, such as temp_file_limit (53400).'],
    ['53000', 'PostgreSQL lacks a resource, such as file handles (53000).'],
  ),
  ['58030', 'PostgreSQL cannot read or write its disk (58030).'],
])('names the cause of %s once, and runs nothing twice', async (code, problem) => {
  await start({}, invoiceUntilHeld());
  await refuse(code);
  await record(app, ...orders(60));
  await untilRefused(8);
  expect(runs.length).toBeLessThan(50);
  await accept();
  await untilStored(60);
  expect(runs).toHaveLength(60);
  expect(lines.filter((line) => !line.endsWith('Workers continue.'))).toEqual([expect.stringContaining(problem)]);
});

test('refused claims are logged once, although polls succeed between them', async () => {
  await start();
  await refuse('53100', 'true');
  await record(app, ...orders(3));
  await untilRefused(5);
  expect(lines).toEqual([diskFull]);
  await accept();
  await untilStored(3);
  await untilOver();
  expect(lines).toHaveLength(2);
});

test('a server with too few connections is logged once, although one connection works', async () => {
  const role = `workers_${randomBytes(4).toString('hex')}`;
  await database.query(`
    CREATE ROLE ${role} LOGIN PASSWORD 'of the test';
    GRANT USAGE ON SCHEMA deliveries TO ${role};
    GRANT ALL ON ALL TABLES IN SCHEMA deliveries TO ${role}`);
  try {
    await start({ pollInterval: '1h', runsOperations: false, connection: { user: role, password: 'of the test' } });
    await record(app, ...orders(1));
    app.workers.wake();
    await untilStored(1);
    // Slow outcomes make the claims need a second connection.
    await database.query(`
      ALTER ROLE ${role} CONNECTION LIMIT 1;
      SELECT pg_terminate_backend(pid) FROM (
        SELECT pid FROM pg_stat_activity WHERE usename = '${role}' AND application_name = 'nest-deliveries' OFFSET 1) others;
      CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep(0.02); RETURN new; END $$;
      CREATE TRIGGER slow BEFORE UPDATE ON deliveries.deliveries FOR EACH ROW WHEN (${outcomes}) EXECUTE FUNCTION slow()`);
    await record(app, ...orders(59));
    app.workers.wake();
    await untilStored(60);

    await database.query(`ALTER ROLE ${role} CONNECTION LIMIT -1`);
    await record(app, ...orders(60));
    app.workers.wake();
    await untilStored(120);
    await until('it is over', () => app.workers.sendDue().then(() => lines.length > 1));
    expect(lines).toEqual([
      expect.stringMatching(/^PostgreSQL has no free connection \(53300\)\. Lower the pool sizes/),
      'PostgreSQL accepts connections again. Workers continue.',
    ]);
    expect(runs).toHaveLength(120);
  } finally {
    await app.close();
    await database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`);
  }
}, 60_000);

describe('rows that cannot be written do not stop the others', () => {
  const mail = scriptedChannel({ name: 'mail', maxAge: '1d', concurrency: 5 });
  const numbered = (count: number) => Array.from({ length: count }, (_, n) => ({ n }));

  test.each([
    ['53100', [0]],
    ['53200', [0, 30, 31]],
    ['XX001', [0]],
  ])('%s for the rows %j', async (code, broken) => {
    await start({}, mail.type);
    await refuse(code, `${outcomes} AND (new.payload->>'n')::int IN (${broken.join()})`);
    await enqueue(app, mail, numbered(60));
    await untilStored(60 - broken.length);
    await enqueue(app, mail, [{ n: 60 }]);
    await untilStored(61 - broken.length);
    await accept();
    await untilStored(61);
    expect(lines.filter((line) => /respond/.test(line))).toEqual([]);
  });
});

test('failures that wait for space call onFailed once it is there', async () => {
  const ended: number[] = [];
  const mail = scriptedChannel({ name: 'mail', maxAge: '1d' }, ({ payload }) => void ended.push(payload.n!));
  const sent = gate();
  mail.on('', () => sent.passed.then(() => failed('rejected')));
  await start({}, mail.type);
  await enqueue(app, mail, [{ n: 1 }, { n: 2 }]);
  await until('both are being sent', () => mail.calls.length === 2);
  await refuse('53100');
  sent.open();
  await untilRefused(4);
  await enqueue(app, mail, [{ n: 3 }]);
  await untilRefused(8);
  expect(mail.calls).toHaveLength(2);
  expect(lines).toEqual([diskFull]);
  await accept();
  await untilStored(3, 'failed');
  expect(ended.toSorted((a, b) => a - b)).toEqual([1, 2, 3]);
});

test('a drain ends although its outcomes cannot be stored', async () => {
  await start({ ...shortLease, run: [] }, invoiceUntilHeld());
  await refuse('53100');
  await record(app, ...orders(100));
  await app.module.get(DeliveryDrainer).drain({ for: '2s', cleanUp: false });
  expect(runs.length).toBeLessThan(50);
});
