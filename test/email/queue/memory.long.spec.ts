// @runs-alone
// On a busy machine, a worker's peak memory is higher.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { runTs } from '../../support/ts-child';
import { from, keys, reset, useQueue } from '../../support/channels/email-queue';

const fixture = useQueue();
const mebibyte = 1_024 * 1_024;

/** An SMTP server that only counts the bytes of each message. Parsing them would take longer than sending them. */
async function startCountingRelay(sizes: number[]) {
  const server = createServer((socket) => {
    let size: number | undefined;
    let tail = '';
    socket.write('220 ready\r\n');
    socket
      .on('error', () => undefined)
      .on('data', (chunk: Buffer) => {
        tail = (tail + chunk.subarray(-6).toString('latin1')).slice(-6);
        if (size === undefined) {
          if (tail === 'DATA\r\n') size = 0;
          socket.write(size === 0 ? '354 go on\r\n' : '250 ok\r\n');
          return;
        }
        size += chunk.length;
        if (!tail.endsWith('\r\n.\r\n')) return;
        sizes.push(size);
        size = undefined;
        socket.write('250 taken\r\n');
      });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { port: (server.address() as AddressInfo).port, close: () => void server.close() };
}

it('a worker sends twenty queued emails of 18 MiB in under 400 MiB', async () => {
  const sizes: number[] = [];
  const relay = fixture.keep(await startCountingRelay(sizes));
  const { emails } = await fixture.start({ workers: 0 });
  const attachments = [{ filename: 'scan.pdf', content: randomBytes(18 * mebibyte) }];
  for (let n = 0; n < 20; n++) await emails.sendMail({ ...reset, attachments });

  const args = [fixture.database.url, `smtp://127.0.0.1:${relay.port}`, keys('a'), `${from.name} <${from.address}>`];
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
