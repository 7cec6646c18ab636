import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { scriptedChannel } from '../../../support/channels/scripted-channel';
import { startDeliveriesApp } from '../../../support/deliveries-app';
import { isLongRun } from '../../../support/long-run';
import { createTestDatabase } from '../../../support/test-database';
import { endOf, spawnTs } from '../../../support/ts-child';

const killedRounds = isLongRun ? 2 : 1;

test('drains that run two at a time and are killed at random deliver everything, and each key in order', async () => {
  let seed = 42;
  const random = (below: number) => (seed = (seed * 48_271) % 2_147_483_647) % below;
  const database = await createTestDatabase();
  const { type } = scriptedChannel({ name: 'mail', maxAge: '1d' });
  const app = await startDeliveriesApp(database.url, [type], { workers: 0, listen: false });
  const all = Array.from({ length: isLongRun ? 300 : 120 }, (_, n) => n);
  const keyOf = (n: number) => (n % 3 === 0 ? `key ${n % 5}` : undefined);
  const drafts = all.map((n) => ({
    destination: 'test',
    payload: { n },
    ...(keyOf(n) && { orderingKey: keyOf(n) }),
    ...(n % 3 === 1 && { lane: `lane-${n % 7}` }),
  }));
  await app.recorder.transaction((tx) => app.recorder.enqueue(tx, type, drafts));
  await app.close();

  const arrived: number[] = [];
  /** By process id: called for each of its requests. */
  const onRequest = new Map<string, () => void>();
  const receiver = createServer((request, response) => {
    const answer = (body: unknown) => {
      const accepts = random(10) > 0;
      if (accepts) arrived.push((body as { n: number }).n);
      onRequest.get(String(request.headers.sender))?.();
      response.writeHead(accepts ? 200 : 503).end();
    };
    json(request).then(answer, () => response.destroy());
  }).listen(0, '127.0.0.1');
  await once(receiver, 'listening');
  const env = { DATABASE_URL: database.url, RECEIVER: `http://127.0.0.1:${(receiver.address() as AddressInfo).port}` };
  const drain = (killAt = Infinity) => {
    const child = spawnTs('test/queue/workers/drain/drain.child.ts', {
      args: ['drain', '--for', '1 min', '--json'],
      env,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let requests = 0;
    onRequest.set(String(child.pid), () => void ((requests += 1) === killAt && child.kill('SIGKILL')));
    return endOf(child);
  };
  const count = async (status: string) =>
    (await database.query('SELECT FROM deliveries.deliveries WHERE status = $1', [status])).length;

  try {
    const killed = [];
    for (let round = 0; round < killedRounds; round += 1) {
      killed.push(...(await Promise.all([drain(1 + random(40)), drain(1 + random(40))])));
    }
    expect(killed.map(({ signal }) => signal)).toEqual(Array(2 * killedRounds).fill('SIGKILL'));
    // What the killed ones held is due again when its lease ends.
    await database.query(
      'UPDATE deliveries.deliveries SET due_at = now(), lease_expires_at = now() WHERE claim_token IS NOT NULL',
    );
    for (let round = 0; round < 40 && (await count('pending')) > 0; round += 1) {
      const { code, stdout, stderr } = await drain();
      expect([code, stderr]).toEqual([0, '']);
      expect(JSON.parse(stdout)).toMatchObject({ failed: 0, complete: true });
    }
    expect(await count('succeeded')).toBe(all.length);
    const firstArrivals = [...new Set(arrived)];
    expect(firstArrivals.toSorted((a, b) => a - b)).toEqual(all);
    for (const key of new Set(all.map(keyOf).filter(Boolean))) {
      const ofKey = (n: number) => keyOf(n) === key;
      expect(firstArrivals.filter(ofKey)).toEqual(all.filter(ofKey));
    }
  } finally {
    receiver.close();
    await database.drop();
  }
}, 180_000);
