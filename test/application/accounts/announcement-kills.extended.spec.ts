import { until } from '../../support/until';
import { AnnouncementRun, slots } from './support/announcement-run';

const recipients = 150;
let run: AnnouncementRun;

beforeAll(async () => {
  run = await AnnouncementRun.start();
});

afterAll(() => run?.close());

test('reaches every recipient if processes are killed in the fan-out, right after the call and while sending', async () => {
  await run.move(recipients);
  expect(await run.killInFanOut(await run.startReplica())).toBe(0);

  const { id, emails } = await run.announceAt(await run.startReplica());
  expect(emails).toBe(recipients);
  await run.kill();
  // Accounts created after the announcement don't receive it.
  await run.move(5, 'late');

  await run.startReplica();
  await run.killInSmtp(30);
  const counted = await run.progress(id);
  expect(counted.sent + counted.pending).toBe(recipients);
  expect(counted.pending).toBeGreaterThan(0);

  await run.startReplica();
  // A newly requested link doesn't wait for the rest of the announcement.
  await run.service.must('POST', '/accounts', { body: { handle: 'in-a-hurry', email: 'in-a-hurry@example.com' } });
  await until('the link was sent', () => run.service.mail.at('in-a-hurry@example.com').length > 0, 10_000);

  expect(await run.finished(id)).toMatchObject({
    recipients,
    emails,
    sent: recipients,
    failed: 0,
    skipped: 0,
    removed: 0,
  });
  const copies = run.copies();
  expect(copies.size).toBe(recipients);
  const total = [...copies.values()].flat().length;
  expect(total).toBeGreaterThan(recipients);
  expect(total).toBeLessThanOrEqual(recipients + run.kills * slots);
  // Copies have the same Message-ID, so mail clients recognize them as duplicates.
  for (const mails of copies.values()) expect(new Set(mails.map(({ messageId }) => messageId)).size).toBe(1);
  expect(run.copies('late').size).toBe(0);
});
