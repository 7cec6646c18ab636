import { DeliveryStateError, RequestTimeoutError } from 'nest-deliveries';
import { SentForms } from '../../libs/admin/src/dashboard/sent-forms';
import { isReturnAddress } from '../../libs/admin/src/dashboard/view/links';
import { noticeCookie, readNotice } from '../../libs/admin/src/dashboard/view/notice-cookie';
import { QueueState } from '../../libs/operations/src/judging/situation/queue-state';
import { type DashboardApp, startDashboardApp } from '../support/operators/dashboard-app';
import { useApp } from '../support/fixture';
import { flushReports } from '../support/reports';
import { until } from '../support/until';
import { ServedPage } from '../support/operators/served-page';

describe('the forms of the dashboard', () => {
  const { database, keep } = useApp({ database: 'shared' });
  let app: DashboardApp;

  beforeAll(async () => {
    app = keep(await startDashboardApp(database.url));
  });

  beforeEach(async () => {
    await database.truncate('deliveries.deliveries, deliveries.events, deliveries.delivery_pauses');
    app.partners.sent.length = 0;
  });

  const open = (path: string): Promise<ServedPage> => ServedPage.open(app.url + path);

  /** Records messages that Hooli answers with this status. */
  async function answered(status: `${number}`, count = 1, lane = 'hooli'): Promise<string[]> {
    app.partners.manners.set('Hooli', status);
    const ids = await app.record(
      'partners',
      Array.from({ length: count }, () => ({ destination: 'Hooli', lane })),
    );
    const tried = 'SELECT FROM deliveries.deliveries WHERE last_error IS NOT NULL AND claim_token IS NULL';
    await until('all were tried', async () => (await database.query(tried)).length === count);
    return ids;
  }

  it('make one attempt after a double click, and another after the page was loaded again', async () => {
    const [id] = await answered('503');
    const page = await open(`messages/${id}`);
    const [first, second] = [await page.click('Try it now'), await page.click('Try it now')];
    expect(first.notice).toMatch(/^The receiver answered 503\./);
    expect(second.notice).toBe(first.notice);
    expect(app.partners.sent).toHaveLength(2);
    await second.click('Try it now');
    expect(app.partners.sent).toHaveLength(3);
  });

  it('begin one operation after a double click', async () => {
    await answered('503', 3);
    const page = await (await open('messages?status=pending')).follow(/^Cancel all$/);
    await Promise.all([page.click('Cancel 3 deliveries'), page.click('Cancel 3 deliveries')]);
    const operations = await app.operations.operationList({ active: true });
    expect(operations).toMatchObject([{ kind: 'cancel', expected: 3 }]);
    await app.operations.stop(operations[0]!.id, { actor: 'grace' });
  });

  it('name the bulk operation that changed a delivery on its page', async () => {
    const [id] = await answered('503');
    await app.operations.begin('cancel', { channel: 'partners' }, { actor: 'bob', startIn: 0 });
    await until('it has ended', async () => (await app.operations.operationList({ active: true })).length === 0);
    expect((await open(`messages/${id}`)).text).toContain('bob: 1 delivery cancelled.');
  });

  it('lead to the first page after a search without a text', async () => {
    expect(await open('search')).toMatchObject({ status: 200, url: `${app.url}now` });
  });

  it('try a message that waits in a lane on the page of its channel, also if no receiver is failing', async () => {
    await answered('503');
    await flushReports(app.nest);
    await database.query('UPDATE deliveries.delivery_receivers SET failing_since = NULL');
    app.nest.get(QueueState).forget();
    const page = await (await open('receiver?channel=partners')).click('Try one now');
    expect(page.notice).toMatch(/^Hooli answered 503\./);
  });

  it('do not say that a retried message is sent while its channel is paused', async () => {
    const [id] = await answered('410');
    await app.operations.pause({ channel: 'partners' }, { actor: 'bob' });
    const page = await (await open(`messages/${id}`)).click('Retry now');
    expect(page.notice).toBe('Queued again, but nothing is sent while partners is paused.');
  });

  it('report a pause that remains after Resume, and a colleague who was faster', async () => {
    await answered('503');
    await app.operations.pause({ channel: 'partners', lane: 'hooli' }, { actor: 'bob' });
    const [mine, theirs] = [
      await open('receiver?channel=partners&lane=hooli'),
      await open('receiver?channel=partners&lane=hooli'),
    ];
    await app.operations.pause({ channel: '*' }, { actor: 'bob' });
    expect((await theirs.click('Resume')).notice).toBe('Resumed, but nothing is sent while everything is paused.');
    expect((await mine.click('Resume')).notice).toBe(
      'The pause had already ended, but nothing is sent while everything is paused.',
    );
  });

  it('say that nothing is paused any more if Resume is clicked in an old tab', async () => {
    await answered('503');
    await app.operations.pause({ channel: 'partners', lane: 'hooli' }, { actor: 'bob' });
    const page = await open('receiver?channel=partners&lane=hooli');
    await app.operations.resume({ channel: 'partners', lane: 'hooli' }, { actor: 'bob' });
    expect((await page.click('Resume')).notice).toBe('The pause had already ended.');
  });

  it('warn instead of saying "Paused" if no such receiver is known', async () => {
    const page = await (await open('receiver?channel=partners&lane=misspelled')).click('For 2 hours');
    expect(page.notice).toMatch(/misspelled/);
    expect(page.html).toContain('class="notice warn" role="status"');
  });

  it('offer pauses of 15 minutes, 2 and 8 hours, and spread a resend over 10 minutes or an hour', async () => {
    await answered('503', 2);
    const { html } = await open('receiver?channel=partners&lane=hooli');
    expect(html.match(/(?<=name="(for|over)" value=")\w*/g)).toEqual(['10m', '1h', '', '15m', '2h', '8h', '']);
  });

  it.each([
    [new RequestTimeoutError(3_000), 503, /Check the log to see whether/],
    [Object.assign(new Error('secret'), { stack: undefined }), 500, /^(?!.*secret).*Check the log to see whether/],
    [new DeliveryStateError('d', 'retry', 'pending', false, ''), 200, /^Nothing was changed/],
  ])('say after the error "%s" whether the change may have been made', async (thrown, status, text) => {
    const page = await open('receiver?channel=partners');
    const pause = jest.spyOn(app.operations, 'pause').mockRejectedValue(thrown);
    const answer = await page.click('For 2 hours').finally(() => pause.mockRestore());
    expect([answer.status, answer.text]).toEqual([status, expect.stringMatching(text)]);
  });

  it('come back filled in, with the cause and the field marked', async () => {
    const page = await open('messages?status=failed&channel=partners&error=503&from=2026-02-31');
    expect(page.status).toBe(400);
    expect(page.text).toMatch(/From must /);
    expect(page.html).toMatch(/type="text"\s+name="from"\s+value="2026-02-31"[^>]*aria-invalid="true"/);
    expect(page.html).toMatch(/name="error"\s+value="503"/);
    expect(page.html).toMatch(/name="status"\s+value="failed"/);
    expect(page.html).toMatch(/<option value="partners" selected>/);
    const long = 'x'.repeat(600);
    const search = await open(`search?q=${long}`);
    expect([search.status, search.html.includes(`value="${long}"`)]).toEqual([400, true]);
  });

  it('show control characters as text in a long subject that ends like an attribute', async () => {
    await app.record('letters', [{ subject: 'a subject with \u202e that ends in value=' }]);
    const { html } = await open('messages');
    expect(html).toContain(String.raw`>a subject with \u202e that ends in value=<`);
    expect(html).not.toContain('\u202e');
  });

  it('show control characters as text, and send a lane that has them back unchanged', async () => {
    const lane = 'a\u202eb\u001b[2J';
    app.letters.manners.set('שלום', '410');
    const [id] = await app.record('letters', [{ destination: 'שלום', lane }]);
    const [plain] = await app.record('letters', [{ destination: 'שלום' }]);
    await until('both failed', async () => (await app.operations.count({ status: 'failed' })).count === 2);
    const page = await open(`messages/${id}`);
    expect(page.headline).toBe(String.raw`a\u202eb\u001b[2J did not receive this delivery`);
    expect((await open(`messages/${plain}`)).html).toContain('<bdi>שלום</bdi> did not receive');
    const paused = await (await page.follow(/^a\\u202e/)).click('For 2 hours');
    expect(await app.operations.pauses()).toMatchObject([{ lane }]);
    for (const { text } of [paused, await open('log'), await open('messages')]) {
      expect(text).toContain(String.raw`a\u202eb\u001b[2J`);
      expect(text).not.toContain('\u202e');
    }
  });
});

it('a form that is sent again acts again after ten seconds, or at once after an error', async () => {
  jest.useFakeTimers();
  const forms = new SentForms();
  const work = jest.fn().mockResolvedValue({ goTo: 'now' }).mockRejectedValueOnce(new Error('Failed'));
  const calls: number[] = [];
  for (const waitMs of [0, 0, 9_999, 1]) {
    jest.advanceTimersByTime(waitMs);
    await Promise.allSettled([forms.runOnce('form', work)]);
    calls.push(work.mock.calls.length);
  }
  jest.useRealTimers();
  expect(calls).toEqual([1, 2, 2, 3]);
});

it('a form can return to each page that has forms, with a notice of up to 500 characters', () => {
  const pages = 'now handlers handler?name=a messages/1 failures receivers receiver?lane=a replay log search?q=a';
  expect([...pages.split(' '), 'logout'].filter((page) => !isReturnAddress(page))).toEqual(['logout']);
  const headers = { cookie: noticeCookie({ tone: 'bad', text: ['x'.repeat(501)] }) };
  expect(readNotice({ method: 'GET', url: '/', headers })).toEqual({ tone: 'bad', text: ['x'.repeat(500)] });
});
