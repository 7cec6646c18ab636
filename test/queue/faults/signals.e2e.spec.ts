import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { join } from 'node:path';
import { useApp } from '../../support/fixture';
import { until } from '../../support/until';
import { type Receiver, startReceiver } from './support/receiver';
import { recordFor, type Replica, type ReplicaOrder, startReplica } from './support/replica';
import { attemptsOf, expireLease, rowOf } from '../../support/database/rows';
import { scriptedChannel } from '../../support/channels/scripted-channel';
import { startDeliveriesApp } from '../../support/deliveries-app';
import { spawnTs } from '../../support/ts-child';

// This must not happen: connections are closed before the last outcome is stored.
// test/queue/workers/worker/shutdown.slow.spec.ts tests `app.close()` and the import order of modules.

let receiver: Receiver;
let held: ServerResponse[];
const replicas: Replica[] = [];

const { database } = useApp({
  async tearDown() {
    for (const { child } of replicas) child.kill('SIGKILL');
    await Promise.all(replicas.splice(0).map(({ ended }) => ended));
    receiver.close();
  },
});

beforeEach(async () => {
  receiver = await startReceiver();
  held = [];
  receiver.answer = (_, response) => void held.push(response);
});

function start(more: Partial<ReplicaOrder> = {}): Replica {
  const options = { migrate: false, pollInterval: 100, sendTimeout: '5m', lease: '10m', shutdownGrace: '15s' } as const;
  const replica = startReplica({ url: database.url, receiver: receiver.url, options, ...more });
  replicas.push(replica);
  return replica;
}

/** Records a delivery and waits until the receiver has it; the receiver doesn't respond. */
async function inFlight(): Promise<string> {
  const [id] = await recordFor(database, [{}]);
  await until('it is in flight', () => held.length === 1, 30_000);
  return id!;
}

/** Checks that another process takes over the delivery when its lease ends, and not before. */
async function isTakenOver(id: string): Promise<void> {
  expect(await rowOf(database, id)).toMatchObject({ status: 'pending', attempts: 1, crashes: 0, last_error: null });
  const channel = scriptedChannel({ name: 'http', maxAge: '1d' });
  const app = await startDeliveriesApp(database.url, [channel.type]);
  const [probe] = await recordFor(database, [{}]);
  try {
    await until('it works', async () => (await rowOf(database, probe!)).status === 'succeeded');
    expect(channel.calls.map((call) => call.id)).toEqual([probe]);
    await expireLease(database, id);
    await until('it has arrived', async () => (await rowOf(database, id)).status === 'succeeded');
  } finally {
    await app.close();
  }
  expect(channel.calls.map((call) => call.id)).toEqual([probe, id]);
  expect(await rowOf(database, id)).toMatchObject({ attempts: 2, crashes: 1 });
  expect(await attemptsOf(database, id)).toEqual([{ number: 1, outcome: 'crashed', error: 'crashed' }]);
}

it('stores an outcome that arrives after one or two SIGTERMs, and exits with 0', async () => {
  const one = start();
  const id = await inFlight();
  await one.ready;
  one.kill('SIGTERM');
  one.kill('SIGTERM');
  held[0]!.end();
  expect(await one.ended).toBe(0);
  expect(await rowOf(database, id)).toMatchObject({ status: 'succeeded', attempts: 1 });
  expect(receiver.arrivals).toHaveLength(1);
  expect(one.lines().filter((text) => /WARN|ERROR|pool|not established/i.test(text))).toEqual([]);
});

it('without shutdown hooks, a signal acts like a crash, and no delivery is lost', async () => {
  const one = start({ noHooks: true });
  const id = await inFlight();
  await one.ready;
  one.kill('SIGTERM');
  expect(await one.ended).toBe('SIGTERM');
  await isTakenOver(id);
});

it('a second Ctrl-C ends an application that waits for a send with exit code 1, and no delivery is lost', async () => {
  const child = spawnTs(join(__dirname, 'support/graceful-main.ts'), {
    args: [database.url, receiver.url],
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const ended = once(child, 'exit');
  try {
    const id = await inFlight();
    // Signals within 300 ms count as one.
    const signals = setInterval(() => child.kill('SIGINT'), 50);
    expect(await ended.finally(() => clearInterval(signals))).toEqual([1, null]);
    await isTakenOver(id);
  } finally {
    child.kill('SIGKILL');
  }
});
