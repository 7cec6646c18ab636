import { simpleParser } from 'mailparser';
import { emailAddress } from 'nest-deliveries/email';
import { receiptTo, statuses, useMail } from './support/harness';
import { until } from '../support/until';
import { expectedCopies, mixes, mixLetters } from './support/mixes';
import { smtpWays } from './support/transports';
import { hasPostfix, startPostfix } from './support/postfix';

(hasPostfix ? describe : describe.skip)('with Postfix', () => {
  const mail = useMail();

  it('sends with the defaults although postscreen greets after six seconds', async () => {
    const postfix = mail.keep(await startPostfix({ postscreen: true }));
    await (await mail.start(postfix.port)).send('ada@example.com');
    expect(await mail.ended()).toMatchObject([{ status: 'succeeded', attempts: 1 }]);
    expect(await postfix.queued()).toMatchObject([{ recipients: ['ada@example.com'] }]);
  });

  it('sends to the recipient if relaying is denied for a copy, and fails only an outside recipient', async () => {
    const postfix = mail.keep(await startPostfix());
    const message = (to: string) => receiptTo(to, { cc: emailAddress('bob@outside.example') });
    const { send } = await mail.start(postfix.port, { message, email: { probeInterval: '20s' } });
    await send('ada@example.com');
    expect(await mail.ended()).toMatchObject([{ status: 'succeeded', attempts: 1 }]);
    expect(await postfix.queued()).toMatchObject([{ recipients: ['ada@example.com'] }]);
    expect(mail.log().join()).toContain('the relay rejected the recipient of a copy (554)');
    await send('cleo@outside.example');
    expect((await mail.ended())[1]).toMatchObject({ status: 'failed', error: '554' });
    expect(mail.log().join()).not.toContain('Paused');
  });

  it.each(['nodemailer 8', 'nodemailer 11'])('gives each recipient one copy in every mix, with %s', async (name) => {
    const postfix = mail.keep(await startPostfix());
    const refusal = (pattern: string) => `/${pattern}/ 550 5.1.1 User unknown`;
    postfix.setRules([refusal('^refused'), '/^deferred/ 450 4.1.2 Domain not found']);
    const start = async () => mail.start(undefined, await smtpWays[name]!.options(postfix.port, 10_000));
    const copies = async () => {
      const recipients = (await postfix.queued()).flatMap((message) => message.recipients);
      return Object.fromEntries(mixes.flat().map((to) => [to, recipients.filter((each) => each === to).length]));
    };

    const first = await start();
    await first.send(...mixLetters);
    await until('each email has ended or was retried', async () =>
      (await mail.rows()).every(({ status, attempts }) => status !== 'pending' || attempts > 1),
    );
    await first.app.close();
    postfix.setRules([refusal('^refused')]);
    const { app } = await start();
    const rows = await mail.ended();
    expect(await copies()).toEqual(expectedCopies((to) => to.startsWith('refused')));

    postfix.setRules([refusal('^refused-.*-[12]@')]);
    for (const { id, status } of rows) if (status === 'failed') await app.operations.retry(id, { actor: 'test' });
    expect(statuses(await mail.ended())).toEqual({ succeeded: 27 });
    expect(await copies()).toEqual(expectedCopies((to) => /^refused-.*-[12]@/.test(to)));
  });

  it('attaches an email without base64, and text with its charset', async () => {
    const postfix = mail.keep(await startPostfix());
    const attachments = [
      { name: 'original.eml', content: Buffer.from('Subject: The original\r\n\r\nHello.\r\n') },
      { name: 'note.txt', content: 'Grüße' },
    ];
    const { send } = await mail.start(postfix.port, { message: (to) => receiptTo(to, { attachments }) });
    await send('ada@example.com');
    await mail.ended();
    const { source } = (await postfix.queued())[0]!;
    expect(source).toMatch(/message\/rfc822.*\nContent-Transfer-Encoding: 7bit\n[^]*\nSubject: The original\n/);
    expect(source).toContain('Content-Type: text/plain; charset=utf-8; name=note.txt');
    const { attachments: files } = (await simpleParser(source, {})) as any;
    expect(files.at(-1).content.toString()).toBe('Grüße');
  });
});
