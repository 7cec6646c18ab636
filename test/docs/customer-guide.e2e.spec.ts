import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { signStandard, StandardPrivateKey, StandardSecret } from 'nest-deliveries/webhooks';

const root = join(__dirname, '../..');
const guide = readFileSync(join(root, 'docs/webhooks/customer-guide.md'), 'utf8');
const secret = `whsec_${randomBytes(32).toString('base64')}`;
const newKey = () => new StandardPrivateKey(`whsk_${randomBytes(32).toString('base64')}`);
const privateKey = newKey();

/** Runs the first JavaScript sample below a heading, on a free port. */
async function startSample(heading: string) {
  const sample = /```js\n(.*?)```/s.exec(guide.slice(guide.indexOf(`# ${heading}\n`)))![1]!;
  const code = sample.replace('.listen(3000)', ".listen(0, '127.0.0.1', function () { process.send(this.address()) })");
  const child = spawn(process.execPath, ['--input-type=module', '--eval', code], {
    cwd: root,
    env: { WEBHOOK_SECRET: secret, WEBHOOK_PUBLIC_KEY: privateKey.publicKey },
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
  });
  const [{ port }] = await once(child, 'message');
  return { url: `http://127.0.0.1:${port}/webhooks`, stop: () => child.kill() };
}

describe.each([
  ['Node.js', new StandardSecret(secret)],
  ['With a public key', privateKey],
])('the sample "%s"', (heading, key) => {
  let sample: Awaited<ReturnType<typeof startSample>>;
  beforeAll(async () => (sample = await startSample(heading)));
  afterAll(() => sample.stop());

  async function statusOf({ size = 100, keys = [key], age = 0, isChanged = false }): Promise<number> {
    const body = Buffer.from(`{"type":"order.paid","data":"${'x'.repeat(size - 31)}"}`);
    expect(body).toHaveLength(size);
    const signed = signStandard(keys, { id: 'msg_1', timestamp: Math.floor(Date.now() / 1_000) - age, body });
    if (isChanged) body.write('y', 40);
    const headers = { ...signed, 'Content-Type': 'application/json' };
    return (await fetch(sample.url, { method: 'POST', headers, body })).status;
  }

  it('takes the largest webhook, and several signatures', async () => {
    expect(await statusOf({ size: 1_048_576 })).toBe(204);
    expect(await statusOf({ keys: [newKey(), key] })).toBe(204);
  });

  it('refuses a changed body, another key, an old request and an unsigned one', async () => {
    for (const request of [{ isChanged: true }, { keys: [newKey()] }, { age: 310 }, { keys: [] }]) {
      expect(await statusOf(request)).toBe(400);
    }
  });
});
