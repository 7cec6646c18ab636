// PostgreSQL ends the transaction of a handler that waits for longer than the application's own limit allows.
import { DeliveryRecorder } from 'nest-deliveries';
import { runIn, startWith } from '../support/clients/plain-app';
import { record } from '../support/fixture';
import { handlerOf, increment, orderPaid, orders, useHandlers } from '../support/handlers/handlers';
import { firstInCi } from '../support/long-run';
import { until } from '../support/until';
import { allClients, driverCount } from './all-clients';

const fixture = useHandlers();
const { database } = fixture;
const settings = { name: 'credits', transactional: true, sendTimeout: '1m', maxAttempts: 1 } as const;
const clientsByName = Object.fromEntries(allClients);

/** Runs a transactional handler once, and returns its stored outcome. */
async function runOnce(clientName: string, work: (tx: unknown) => Promise<unknown>) {
  const client = fixture.keep(await clientsByName[clientName]!(database.url));
  const handler = handlerOf(orderPaid, settings, async (_, { tx }) => void (await work(tx)));
  const app = fixture.keep(await startWith(database.url, [handler], { transaction: (run) => client.transaction(run) }));
  await record({ recorder: app.get(DeliveryRecorder) }, ...orders(1));
  return (await fixture.ended())[0];
}

/** Writes, and then waits until the server has ended the session. */
async function idleTooLong(tx: unknown): Promise<void> {
  await runIn(tx, increment);
  await runIn(
    tx,
    `SELECT set_config('application_name', 'idler', true), set_config('idle_in_transaction_session_timeout', '50ms', true)`,
  );
  const sessions = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'idler'`;
  await until('the session has ended', async () => (await database.query(sessions)).length === 0);
  // The session's last message has reached this process before the answer to a later statement does.
  await database.query('SELECT 1');
}

const namesSetting = expect.stringMatching(/"credits".*idle_in_transaction_session_timeout/);

it.each([
  ['returns', async () => undefined],
  ['writes', (tx: unknown) => runIn(tx, increment)],
])('with TypeORM, the log names the setting if the handler then %s', async (_, goOn) => {
  const outcome = await runOnce('typeorm', (tx) => idleTooLong(tx).then(() => goOn(tx)));

  expect(outcome).toMatchObject({ status: 'failed', error: 'TransactionRequiredError' });
  expect(fixture.warnings).toEqual([namesSetting]);
  expect(await fixture.counter()).toBe(0);
});

// Kysely leaves a connection without an `error` listener, so the server's message ends the process in any transaction.
const otherClients = firstInCi(allClients, driverCount).filter(([name]) => name !== 'typeorm' && name !== 'kysely');

it.each(otherClients)('with %s, the log names the setting', async (name) => {
  expect(await runOnce(name, idleTooLong)).toMatchObject({ status: 'failed' });
  expect(fixture.warnings).toEqual([namesSetting]);
});

it('does not blame the setting if an administrator has ended the session', async () => {
  const outcome = await runOnce('pg', (tx) => runIn(tx, 'SELECT pg_terminate_backend(pg_backend_pid())'));

  expect(outcome).toMatchObject({ status: 'failed' });
  expect(fixture.warnings).toEqual([]);
});

it.each([
  ['its cause has a message without a prototype', new RangeError('No.', { cause: { message: Object.create(null) } })],
  ['it has no message', Object.assign(new RangeError(), { message: undefined })],
])("stores the class of a handler's error if %s", async (_, error) => {
  expect(await runOnce('pg', () => Promise.reject(error))).toMatchObject({ status: 'failed', error: 'RangeError' });
});
