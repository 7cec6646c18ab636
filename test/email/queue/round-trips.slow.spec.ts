import { randomBytes } from 'node:crypto';
import { Client } from 'pg';
import { until } from '../../support/until';
import { reset, useQueue } from '../../support/channels/email-queue';

const fixture = useQueue();

/** Only commits wake the worker. A listener would start a scan when it connects, which may take a new email. */
const onlyCommitsWake = { pollInterval: '1h', wakeUps: true, listen: false, workers: 1 } as const;

/** Returns a function that lists the statements from now on that read stored emails. */
function watchReads(): () => ('claim' | 'read')[] {
  const { mock } = jest.spyOn(Client.prototype, 'query');
  return () =>
    mock.calls
      .map(([query]: unknown[]) => (query as { text?: string }).text ?? '')
      .filter((text) => /FROM \S+queued_emails/.test(text))
      .map((text) => (text.includes('claim_token') ? 'claim' : 'read'));
}

it('reads a new email with its claim, unless it has more than 64 KiB', async () => {
  const { emails, sent, workers } = await fixture.start(onlyCommitsWake);
  const readsFor = async (bytes: number, group?: string) => {
    const content = randomBytes(bytes);
    await until('no scan runs', () => workers['workers'].forChannel().every(({ isIdle }) => isIdle));
    const reads = watchReads();
    await emails.sendMail({ ...reset, attachments: [{ content }] }, { group });
    await fixture.ended();
    expect(content.equals(sent.at(-1).attachments[0].content)).toBe(true);
    const statements = reads();
    jest.restoreAllMocks();
    return statements;
  };

  expect(await readsFor(1)).toEqual(['claim']);
  expect(await readsFor(63 * 1_024)).toEqual(['claim']);
  expect(await readsFor(1, 'newsletter')).toEqual(['claim']);
  expect(await readsFor(64 * 1_024)).toEqual(['claim', 'read', 'read']);
});

it("reads a backlog's emails together, and gives each delivery its own", async () => {
  const { emails, recorder, sent } = await fixture.start(onlyCommitsWake);
  const subjectsByMessageId: Record<string, string> = {};
  const reads = watchReads();

  await recorder.transaction(async (tx) => {
    for (let n = 0; n < 30; n++) {
      const { deliveries } = await emails.sendMail({ ...reset, subject: `Email ${n}` }, { tx });
      subjectsByMessageId[`<${deliveries[0]!.id}@shop.example>`] = `Email ${n}`;
    }
  });
  await fixture.ended();

  expect(Object.fromEntries(sent.map(({ messageId, subject }) => [messageId, subject]))).toEqual(subjectsByMessageId);
  expect(reads().length).toBeLessThan(15);
});
