import { randomBytes } from 'node:crypto';
import {
  WebhookConfig,
  WebhookDestination,
  WebhookKeyring,
  type WebhookOutbox,
  WebhookSigningKey,
  WebhookStorageKey,
} from 'nest-deliveries/webhooks';
import { WorkerDatabase } from '../../../libs/queue/src/database/connections/worker-database';
import { useApp } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { type Line, lineTo } from '../../support/database/proxy';
import { runTs } from '../../support/ts-child';
import { startTestReceiver, type TestReceiver } from '../../support/receiver';
import { newKeyring, newSigningKey, startWebhooksApp, type WebhooksApp } from '../../support/webhooks/webhooks-app';

let receiver: TestReceiver;
let app: WebhooksApp;
let line: Line | undefined;

const { database, keep, onCleanup } = useApp({
  async tearDown() {
    line?.thaw();
    await app.close();
    await line?.close();
    line = undefined;
  },
});

beforeEach(async () => {
  receiver = keep(await startTestReceiver());
});

const configOf = (namespace = 'school'): WebhookConfig =>
  new WebhookConfig({ namespace, destination: WebhookDestination.loopbackTest(receiver.url), quota: 10 });

const enqueue = (outbox: WebhookOutbox, key: string): Promise<{ id: string; duplicate: boolean }> =>
  app.dataSource.transaction((tx) => outbox.enqueue(tx, key, 'a', Buffer.from('{}')));

it('a new process sends recorded events, and another one sees that they were accepted', async () => {
  const [signing, storage] = [randomBytes(32), randomBytes(32)];
  const keyring = new WebhookKeyring(new WebhookStorageKey('storage-1', storage));
  app = await startWebhooksApp(database.url, { keyring });
  const key = new WebhookSigningKey('key-1', signing.toString('base64url'));
  const outbox = await app.outboxes.open(configOf(), key, { workers: 0 });
  const { id } = await enqueue(outbox, 'k');
  await outbox.close();
  const task = {
    url: database.url,
    namespace: 'school',
    destination: receiver.url,
    signingKey: signing.toString('base64url'),
    storageKey: storage.toString('base64'),
  };
  const run = async (): Promise<unknown> => {
    const env = { TASK: JSON.stringify(task), NODE_ENV: undefined };
    const { code, stdout, stderr } = await runTs('test/webhooks/support/dispatch.child.ts', { env });
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    return JSON.parse(stdout);
  };
  expect(await run()).toEqual([{ type: 'accepted', id, offline: false }, { type: 'idle' }]);
  expect(await run()).toEqual([{ type: 'idle' }]);
  expect(receiver.arrivals.map(({ headers }) => headers['rullst-webhook-id'])).toEqual([id]);
  const again = await app.outboxes.open(configOf(), key, { workers: 0 });
  expect(await enqueue(again, 'k')).toEqual({ id, duplicate: true, offline: false });
});

it('while PostgreSQL is down nothing is sent and callers get an error; afterwards nothing is lost', async () => {
  line = await lineTo(database.url);
  app = await startWebhooksApp(line.url, { keyring: newKeyring() }, { run: [], listen: false });
  const outbox = await app.outboxes.open(configOf(), newSigningKey(), { workers: 0 });
  const { id } = await enqueue(outbox, 'k');
  line.refuse();
  line.cut();
  await expect(outbox.dispatchNext('w')).rejects.toMatchObject({ message: expect.any(String) });
  await expect(enqueue(outbox, 'l')).rejects.toMatchObject({ message: expect.any(String) });
  await expect(outbox.failed()).rejects.toMatchObject({ message: expect.any(String) });
  line.accept();
  expect(await until('PostgreSQL responds again', () => outbox.dispatchNext('w').catch(() => undefined))).toEqual({
    type: 'accepted',
    id,
    offline: false,
  });
  expect(await enqueue(outbox, 'l')).toMatchObject({ duplicate: false });
  expect(receiver.arrivals).toHaveLength(1);
});

describe('when the connection to PostgreSQL fails between a 2xx response and its storage', () => {
  const keyring = newKeyring();
  const key = newSigningKey();
  let outbox: WebhookOutbox;
  let id: string;

  beforeEach(async () => {
    line = await lineTo(database.url);
    app = await startWebhooksApp(line.url, { keyring }, { run: [], listen: false });
    outbox = await app.outboxes.open(configOf(), key, { workers: 0 });
    ({ id } = await enqueue(outbox, 'k'));
  });

  const away = (): void => {
    line!.refuse();
    line!.cut();
  };

  const rowOf = async (): Promise<{ status: string; attempts: number }> => {
    const [row] = await database.query<{ status: string; attempts: number }>(
      'SELECT status, attempts FROM deliveries.deliveries',
    );
    return row!;
  };

  it('the error has the id and status, and the same bytes are sent again under the same id after the lease', async () => {
    const now = performance.now.bind(performance);
    const clock = jest.spyOn(performance, 'now');
    onCleanup(() => clock.mockRestore());
    receiver.answer(() => {
      away();
      // Skips the lease.
      clock.mockImplementation(() => now() + 30_000);
      return 202;
    });
    const error = await outbox.dispatchNext('w').catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ code: 'WEBHOOK_ACKNOWLEDGEMENT', messageId: id, status: 202 });
    expect(await rowOf()).toEqual({ status: 'pending', attempts: 1 });
    receiver.answer(() => 204);
    await database.query(
      'UPDATE deliveries.deliveries SET due_at = clock_timestamp(), lease_expires_at = clock_timestamp()',
    );
    // Another process, because this one would still store its outcome as soon as it could connect.
    const other = keep(await startWebhooksApp(database.url, { keyring }, { run: [] }));
    const reopened = await other.outboxes.open(configOf(), key, { workers: 0 });
    expect(await reopened.dispatchNext('w')).toEqual({ type: 'accepted', id, offline: false });
    const [first, second] = receiver.arrivals;
    expect(second!.headers['rullst-webhook-id']).toBe(first!.headers['rullst-webhook-id']);
    expect(second!.body.equals(first!.body)).toBe(true);
    expect(receiver.arrivals).toHaveLength(2);
  });

  it('stores the result if the connection is back before the lease ends, and sends once', async () => {
    receiver.answer(() => {
      away();
      return 202;
    });
    const ask = jest.spyOn(app.module.get(WorkerDatabase, { strict: false }), 'query');
    const dispatch = outbox.dispatchNext('w');
    const writes = (): number => ask.mock.calls.filter(([name]) => name.startsWith('deliveries_settle')).length;
    await until('it was tried at least twice', () => writes() >= 2);
    ask.mockRestore();
    expect(await rowOf()).toEqual({ status: 'pending', attempts: 1 });
    line!.accept();
    expect(await dispatch).toEqual({ type: 'accepted', id, offline: false });
    expect(await rowOf()).toEqual({ status: 'succeeded', attempts: 1 });
    expect(receiver.arrivals).toHaveLength(1);
  });

  it('reports the event as accepted and sends it once if only the reply to the commit was lost', async () => {
    const frozen = line!.freezeReplyTo('deliveries_settle');
    const dispatch = outbox.dispatchNext('w');
    await frozen;
    await until('it is committed', async () => (await rowOf()).status === 'succeeded');
    line!.cut();
    line!.thaw();
    expect(await dispatch).toEqual({ type: 'accepted', id, offline: false });
    expect(await outbox.dispatchNext('w')).toEqual({ type: 'idle' });
    expect(receiver.arrivals).toHaveLength(1);
  });
});

it('does not send if the database doesn’t confirm the claim after the DNS lookup', async () => {
  app = await startWebhooksApp(database.url, { keyring: newKeyring() }, { run: [], listen: false });
  const outbox = await app.outboxes.open(configOf(), newSigningKey(), { workers: 0 });
  const { id } = await enqueue(outbox, 'k');
  const workers = app.module.get(WorkerDatabase, { strict: false });
  const query = workers.query.bind(workers);
  const ask = jest.spyOn(workers, 'query').mockImplementation((name, ...rest) => {
    if (name === 'deliveries_is_valid') throw new Error('no answer');
    return query<never>(name, ...rest);
  });
  expect(await outbox.dispatchNext('w')).toEqual({ type: 'retryScheduled', id, code: 'withdrawn' });
  ask.mockRestore();
  expect(receiver.arrivals).toEqual([]);
});

it('a caller that stops waiting leaves nothing half done', async () => {
  app = await startWebhooksApp(database.url, { keyring: newKeyring() }, { run: [] });
  const outbox = await app.outboxes.open(configOf(), newSigningKey(), { workers: 0 });
  // An enqueue that isn't awaited, in a transaction that rolls back.
  let left: Promise<unknown> | undefined;
  await app.dataSource
    .transaction(async (tx) => {
      left = outbox.enqueue(tx, 'k', 'a', Buffer.from('{}')).catch(() => undefined);
      throw new Error('gone');
    })
    .catch(() => undefined);
  await left;
  expect(await database.query('SELECT sum(used)::integer AS used FROM deliveries.webhook_places')).toEqual([
    { used: 0 },
  ]);
  // A dispatch that isn't awaited still completes, and a second worker doesn't send the same message.
  const { id } = await enqueue(outbox, 'k');
  const arrived = gate();
  const answered = gate();
  receiver.answer(async () => {
    arrived.open();
    await answered.passed;
    return 200;
  });
  void outbox.dispatchNext('gone');
  await arrived.passed;
  expect(await outbox.dispatchNext('other')).toEqual({ type: 'idle' });
  answered.open();
  await until('it is acknowledged', async () => {
    const rows = await database.query(`SELECT FROM deliveries.deliveries WHERE status = 'succeeded'`);
    return rows.length === 1;
  });
  expect(receiver.arrivals.map(({ headers }) => headers['rullst-webhook-id'])).toEqual([id]);
});
