import { useApp } from '../../support/fixture';
import { until } from '../../support/until';
import { type Receiver, startReceiver } from './support/receiver';
import { recordFor, type Replica, startReplica } from './support/replica';
import { rowsOf } from '../../support/database/rows';

// This must not happen: after a deployment, deliveries in flight stay with the old process until their long lease ends.

let receiver: Receiver;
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
});

function start(shutdownGrace: number): Replica {
  const options = {
    migrate: false,
    pollInterval: 100,
    sendTimeout: '5m',
    lease: '10m',
    workers: 1,
    concurrency: 5,
    shutdownGrace,
  } as const;
  const replica = startReplica({ url: database.url, receiver: receiver.url, options });
  replicas.push(replica);
  return replica;
}

it('releases deliveries in flight at the end of the grace period, and a new process sends them within seconds', async () => {
  // The receiver never responds. Ten more deliveries wait unclaimed behind the five slots.
  receiver.answer = () => {};
  const old = start(200);
  const ids = await recordFor(
    database,
    Array.from({ length: 15 }, () => ({})),
  );
  await until('five are in flight', () => receiver.arrivals.length === 5, 30_000);
  await old.ready;
  old.kill('SIGTERM');
  expect(await old.ended).toBe(0);
  const rows = await rowsOf(database, ids);
  expect(rows.map(({ claim_token }) => claim_token)).toEqual(ids.map(() => null));
  expect(rows.filter(({ attempts }) => attempts === 1)).toHaveLength(5);
  expect(rows.filter(({ attempts }) => attempts === 0)).toHaveLength(10);
  expect(rows.filter(({ last_error }) => last_error === 'shutdown')).toHaveLength(5);

  receiver.answer = (_, response) => void response.end();
  start(200);
  await until('all have arrived', async () => (await rowsOf(database, ids)).every((row) => row.status === 'succeeded'));
  expect(receiver.arrivals).toHaveLength(20);
});
