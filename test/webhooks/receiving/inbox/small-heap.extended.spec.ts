import { once } from 'node:events';
import { gzipSync } from 'node:zlib';
import { secrets } from '../../../support/webhooks/inbox-app';
import { createTestDatabase } from '../../../support/test-database';
import { endOf, spawnTs } from '../../../support/ts-child';
import { until } from '../../../support/until';
import { fromGitHub, jsonOf, platforms, send } from './support';
import { firstInCi } from '../../../support/long-run';

const mib = 1_048_576;
/** Many small objects, which take more of the heap than one long text. */
const valid = `[${'{"id":12345678},'.repeat(mib / 16 - 1)}"${'x'.repeat(12)}"]`;
const tooLarge = Buffer.from(jsonOf(10 * mib));

it.each(firstInCi(platforms))(
  'stores 60 webhooks of 1 MiB at once in a heap of 256 MB, and refuses larger ones, on %s',
  async (platform) => {
    const database = await createTestDatabase();
    const child = spawnTs('test/webhooks/receiving/inbox/small-heap.child.ts', {
      args: [platform, database.url, secrets.github],
      env: { NODE_OPTIONS: '--max-old-space-size=256' },
    });
    const ended = endOf(child);
    try {
      const [base] = (await once(child, 'message')) as [string];
      const statuses = (count: number, body: Buffer, signed = body, more = {}) => {
        // Signed once: while this process hashes hundreds of megabytes, it can't notice that idle connections were closed.
        const common = fromGitHub(signed, more);
        const all = Array.from({ length: count }, () => ({ ...common, 'x-github-delivery': crypto.randomUUID() }));
        return Promise.all(all.map(async (headers) => (await send(`${base}/hooks`, body, headers)).status));
      };
      expect(valid).toHaveLength(mib);
      expect(await statuses(60, Buffer.from(valid))).toEqual(Array(60).fill(200));
      expect(await statuses(10, tooLarge)).toEqual(Array(10).fill(413));
      expect(await statuses(10, tooLarge, tooLarge, { 'transfer-encoding': 'chunked' })).toEqual(Array(10).fill(413));
      expect(await statuses(30, gzipSync(tooLarge), tooLarge, { 'content-encoding': 'gzip' })).toEqual(
        Array(30).fill(413),
      );
      const handled = `SELECT FROM deliveries.deliveries WHERE status = 'succeeded'`;
      await until('all are handled', async () => (await database.query(handled)).length === 60, 120_000);
    } finally {
      child.kill('SIGKILL');
      await ended;
      await database.drop();
    }
    expect(await ended).toMatchObject({ signal: 'SIGKILL', stderr: '' });
  },
);
