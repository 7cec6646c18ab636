import { randomBytes } from 'node:crypto';
import { runTs } from '../../support/ts-child';
import { startRelay } from '../support/relay';
import { keys, reset, useQueue } from './support';

const fixture = useQueue();
const mebibyte = 1_024 * 1_024;

it('a worker sends twenty queued emails of 18 MiB in under 400 MiB', async () => {
  const sizes: number[] = [];
  const relay = fixture.keep(
    await startRelay(
      {},
      {
        onData: (stream, _, done) => {
          let size = 0;
          stream.on('data', (chunk: Buffer) => (size += chunk.length));
          stream.on('end', () => done(null, `taken as ${sizes.push(size)}`));
        },
      },
    ),
  );
  const { emails } = await fixture.start({ workers: 0 });
  const attachments = [{ filename: 'scan.pdf', content: randomBytes(18 * mebibyte) }];
  for (let n = 0; n < 20; n++) await emails.sendMail({ ...reset, attachments });

  const args = [fixture.database.url, `smtp://127.0.0.1:${relay.port}`, keys('a')];
  const { code, stdout, stderr } = await runTs('test/email/support/send-queued.ts', { args });
  expect(code === 0 ? '' : stdout + stderr).toBe('');
  const { before, peak } = JSON.parse(/^\{.*\}$/m.exec(stdout)![0]);
  process.stdout.write(
    `Memory: ${Math.round(before / mebibyte)} MiB at the start, ${Math.round(peak / mebibyte)} MiB at the peak\n`,
  );
  expect(sizes.filter((size) => size > 24 * mebibyte)).toHaveLength(20);
  expect(stdout + stderr).not.toContain('does not respond');
  expect(peak).toBeLessThan(400 * mebibyte);
});
