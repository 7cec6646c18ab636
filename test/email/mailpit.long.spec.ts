import { spawn, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { emailAddress } from 'nest-deliveries/email';
import { until } from '../support/until';
import { readers, receiptTo, statuses, useMail } from './support/harness';
import { freePorts } from '../support/free-ports';

const program = process.env.TEST_MAILPIT ?? 'mailpit';
const isInstalled = spawnSync(program, ['--help']).status === 0;
if (!isInstalled) process.stderr.write('Skipped: tests with Mailpit. Install it, or set TEST_MAILPIT to its path.\n');

/** Mailpit on loopback. It gets no environment, so it has no relay to forward to. */
async function startMailpit() {
  const [port, http] = (await freePorts(2)) as [number, number];
  const folder = mkdtempSync(join(tmpdir(), 'mailpit-'));
  const flags = `--smtp 127.0.0.1:${port} --listen 127.0.0.1:${http} --smtp-allowed-recipients @example.com$ --enable-chaos
    --smtp-auth-accept-any --smtp-auth-allow-insecure --smtp-disable-rdns --disable-version-check --compression 0`;
  const child = spawn(program, [...flags.split(/\s+/), '--database', join(folder, 'mail.db')], {
    env: { PATH: process.env.PATH },
    stdio: 'ignore',
  });
  const closed = once(child, 'close');
  const call = (path: string, init?: RequestInit) => fetch(`http://127.0.0.1:${http}/api/v1/${path}`, init);
  const get = async (path: string): Promise<any> => (await call(path)).json();
  await until('Mailpit answers', () => get('messages').catch(() => undefined));
  const close = async () => {
    child.kill();
    await closed;
    rmSync(folder, { recursive: true });
  };
  return { port, call, get, close };
}

(isInstalled ? describe : describe.skip)('with Mailpit', () => {
  const mail = useMail();

  it('a PDF with a non-ASCII name arrives byte for byte, with Reply-To; two attempts differ only in Date', async () => {
    const mailpit = mail.keep(await startMailpit());
    const [name, content] = ['Rechnung März – 請求書.pdf', randomBytes(300_000)];
    const extras = { replyTo: emailAddress('billing@shop.example'), attachments: [{ name, content }] };
    await (await mail.start(mailpit.port, { message: (to) => receiptTo(to, extras) })).send('ada@example.com');
    await mail.ended();
    await mail.database.query(`UPDATE deliveries.deliveries SET status = 'pending', settled_at = NULL, due_at = now()`);
    await mail.ended();
    const ids: string[] = (await mailpit.get('messages')).messages.map(({ ID }: { ID: string }) => ID);
    const { ReplyTo, Attachments } = await mailpit.get(`message/${ids[0]}`);
    expect(ReplyTo).toMatchObject([{ Address: 'billing@shop.example' }]);
    expect(Attachments).toMatchObject([{ FileName: name, ContentType: 'application/pdf' }]);
    const part = await mailpit.call(`message/${ids[0]}/part/${Attachments[0].PartID}`);
    expect(Buffer.from(await part.arrayBuffer()).equals(content)).toBe(true);
    const raws = await Promise.all(ids.map(async (id) => (await mailpit.call(`message/${id}/raw`)).text()));
    // Mailpit adds the header Received.
    const [first, second] = raws.map((raw) => raw.replaceAll(/^(?:Date|Received): .*\r\n(?:[ \t].*\r\n)*/gm, ''));
    expect(second).toBe(first);
  });

  it('a refused sender pauses the channel; afterwards only an unknown recipient fails', async () => {
    const mailpit = mail.keep(await startMailpit());
    const refuse = (Probability: number) =>
      mailpit.call('chaos', { method: 'PUT', body: JSON.stringify({ Sender: { ErrorCode: 550, Probability } }) });
    await refuse(100);
    await (await mail.start(mailpit.port)).send(...readers(30), 'gone@elsewhere.example');
    await mail.paused();
    await refuse(0);
    expect(statuses(await mail.ended())).toEqual({ succeeded: 30, failed: 1 });
    expect((await mailpit.get('messages')).total).toBe(30);
  });
});
