// Workers claim ahead in a backlog of emails. See libs/queue/src/workers/ahead/README.md.
import { reset, useQueue } from '../../support/channels/email-queue';
import { watchStatements } from '../../support/database/statements';
import { until } from '../../support/until';
import { slowDownClock } from '../../support/waits';

const fixture = useQueue();
const { database } = fixture;
const sharedApp = fixture.shareApp({ workers: 1, concurrency: 1 });
const subjects = Array.from({ length: 60 }, (_, n) => `Letter ${n}`);

afterEach(() => jest.restoreAllMocks());

async function queueBacklog({ emails, operations }: ReturnType<typeof sharedApp>): Promise<void> {
  const [target, by] = [{ channel: 'email.handlers' }, { actor: 'grace' }];
  await operations.pause(target, by);
  await Promise.all(subjects.map((subject) => emails.sendMail({ ...reset, subject })));
  // Workers claim ahead only if scans and attempts are quick.
  slowDownClock();
  await operations.resume(target, by);
}

const claimedCount = async (): Promise<number> =>
  (await database.query('SELECT FROM deliveries.deliveries WHERE claim_token IS NOT NULL')).length;

it('reads the emails with the scans that claim them ahead', async () => {
  const app = sharedApp();
  const { all } = watchStatements();
  await queueBacklog(app);
  await fixture.ended();

  expect(app.sent).toHaveLength(subjects.length);
  expect(new Set(app.sent.map(({ subject }) => subject))).toEqual(new Set(subjects));
  const separateReads = all.filter(({ name }) => name.startsWith('deliveries_queued_email'));
  const readSeparately = separateReads.flatMap(({ values }) => values[0]);
  expect(readSeparately.length).toBeGreaterThan(0);
  expect(readSeparately.length).toBeLessThan(subjects.length);
});

// This test leaves the transport paused, so it comes last.
it('sends no waiting email after the relay has refused the login', async () => {
  const refusedLogin = { code: 'EAUTH', command: 'AUTH PLAIN', responseCode: 535, response: '535 Wrong password' };
  const app = sharedApp(() => (app.sent.length < 30 ? {} : Promise.reject(Object.assign(new Error(), refusedLogin))));
  await queueBacklog(app);

  await until('the login is refused', () => app.sent.length >= 30);
  await until('nothing is claimed', async () => (await claimedCount()) === 0);
  expect(app.sent).toHaveLength(30);
});
