import { hostname } from 'node:os';
import { v7 as uuidv7 } from 'uuid';
import { ada, jobs, useFilledLists } from './fixture';

const fixture = useFilledLists();
const thisProcess = `${hostname()}:${process.pid}`;
const rowsOf = async (query: string) => (await fixture.page(`messages?${query}`)).rows('Deliveries');
const idOf = async (handler: string, where = `status = 'succeeded'`) =>
  (await fixture.ids(`destination LIKE '${handler} (%' AND ${where}`))[0]!;

describe('a list', () => {
  test('has a tab with a count for each state', async () => {
    expect((await fixture.page('messages')).text).toContain(
      'All 246 Running 2 Due 15 Retrying 8 Scheduled 213 Failed 2 Succeeded 5 Cancelled 1',
    );
    expect((await fixture.page('messages?handler=crm&state=running,due,retrying')).text).toMatch(
      /^2 waiting deliveries .* All 6 Waiting 2 Running 0 Due 0 Retrying 2 Scheduled 0 Failed 1 Succeeded 3 Cancelled 0/,
    );
    expect((await fixture.page('messages?state=due,running')).headline).toBe('17 running or due deliveries');
  });

  test.each([
    ['state=running&handler=export', /export Running for \d+ s .*\d\d:\d\d UTC$/],
    ['state=due&handler=loyalty', /loyalty Due for \d+ s .*\d\d:\d\d UTC$/],
    ['state=due&handler=ledger', /ledger Blocked by an earlier delivery for \d+ s .*\d\d:\d\d UTC$/],
    ['state=due&handler=search', /search Paused for \d+ s .*\d\d:\d\d UTC$/],
    ['state=retrying&handler=welcome', /welcome Retrying Error .*s again in \d+ min .*\d\d:\d\d UTC$/],
    ['state=scheduled&handler=review-request', /review-request Scheduled in 7 days .*\d\d:\d\d UTC$/],
    ['status=succeeded&handler=payments', /payments Succeeded [\d.]+ m?s .*\d\d:\d\d UTC$/],
  ])('of %s shows the time that matters', async (query, row) => {
    expect((await rowsOf(query))[0]).toMatch(row);
  });

  test('of scheduled deliveries begins with the soonest, and marks a replaced one', async () => {
    expect((await rowsOf('state=scheduled')).slice(0, 4)).toEqual([
      expect.stringMatching(/reminder Scheduled in 24 h .*\d\d:\d\d UTC$/),
      expect.stringMatching(/reminder Replaced by a newer delivery will not run$/),
      expect.stringMatching(/reminder Scheduled in 3 days .*\d\d:\d\d UTC$/),
      expect.stringMatching(/welcome Scheduled in 4 days .*\d\d:\d\d UTC$/),
    ]);
  });

  test('says why selected deliveries that are scheduled were not started', async () => {
    const page = await fixture.page('messages?handler=digest');
    expect((await page.click('Run now', { id: await idOf('digest', 'true') })).notice).toContain('scheduled for later');
  });

  test('keeps the name of a handler as text', async () => {
    const page = await fixture.page(`messages?handler=${encodeURIComponent('"><i>x')}`);
    expect([page.headline, page.html.includes('<i>')]).toEqual(['No deliveries', false]);
  });

  test('on the command line has the columns and lines that scripts read', async () => {
    expect(await fixture.command('list', '--channel', 'handlers')).toMatch(/ DUE +RECEIVER +TYPE +(SUBJECT +)?ID\n/);
    expect(await fixture.command('show', await idOf('export'))).toMatch(/^receiver +export$/m);
  });

  test('on the command line has the state, and suggests a handler for a misspelled name', async () => {
    expect(await fixture.command('list', '--handler', 'welcome')).toMatch(/STATE +HANDLER.* scheduled +welcome/s);
    for (const command of ['list', 'cancel']) {
      expect(await fixture.command(command, '--handler', 'Welcom')).toContain('did you mean "welcome"?');
    }
  });
});

describe('a run', () => {
  test('has its start, wait, duration and process on the page, in the API and in show', async () => {
    const id = await idOf('export');
    await fixture.database.query(
      `UPDATE deliveries.deliveries SET run_started_at = '2026-03-01T08:30:15Z', due_at = '2026-03-01T08:30:00Z', run_ms = 720000 WHERE id = $1`,
      [id],
    );
    const run = { startedAt: '2026-03-01T08:30:15.000Z', waitedMs: 15_000, durationMs: 720_000, process: thisProcess };
    expect(await fixture.api(`deliveries/${id}`)).toMatchObject(run);
    expect(await fixture.api(`deliveries?ids=${id}`)).toMatchObject({ deliveries: [run] });
    expect((await fixture.page(`messages/${id}`)).text).toContain(
      `08:30:15 UTC Waited when due 15 s Took 12 min Process ${thisProcess}`,
    );
    expect((await fixture.command('show', id)).replaceAll(/\s+/g, ' ')).toMatch(
      new RegExp(`started:? 2026-03-01.08:30:15\\S* waited:? 15 s took:? 12 min process:? ${thisProcess}`),
    );
  });

  test('has only its start and wait while it lasts, and nothing if its run was not stored', async () => {
    expect(await fixture.operations.show(await idOf('export', `status = 'pending'`))).toMatchObject({
      startedAt: expect.any(Date),
      waitedMs: expect.any(Number),
      durationMs: null,
      process: null,
    });
    const id = await idOf('payments');
    await fixture.database.query('UPDATE deliveries.deliveries SET run_attempt = NULL WHERE id = $1', [id]);
    expect((await fixture.page(`messages/${id}`)).text).not.toMatch(/Started|Waited|Took|Process/);
  });

  test.each([
    ['export', `status = 'pending'`, /^export has been running for \d+ s$/],
    ['crm', `status = 'succeeded'`, /^crm succeeded at /],
    ['crm', `status = 'pending'`, /^crm threw TypeError$/],
    ['crm', `status = 'failed'`, /^crm gave up$/],
    ['digest', 'true', /^digest runs in [\d,]+ days$/],
    ['loyalty', 'true', /^loyalty is due to run$/],
    ['search', 'true', /^This delivery waits, because search is paused$/],
    ['ledger', `status = 'pending'`, /^This delivery waits for an earlier one$/],
  ])('of %s with %s is described in a developer’s words', async (handler, where, headline) => {
    const page = await fixture.page(`messages/${await idOf(handler, where)}`);
    expect(page.headline).toMatch(headline);
    expect(page.text).not.toMatch(/receiv|accept|\bsen[dt]|arriv|channel|\blane/i);
  });

  test('that an operator starts is reported in a developer’s words', async () => {
    const [first, second] = await fixture.ids(`lane = 'crm-eu' AND attempts = 0`);
    const { notice } = await (await fixture.page(`messages/${first}`)).click('Run now');
    expect(notice).toBe('crm-eu succeeded.');
    expect(await fixture.command('send-now', second!)).toBe('It succeeded.\n');
    expect(await fixture.command('cancel', await idOf('crm-eu', 'claim_token IS NOT NULL'))).toContain(
      'It was running',
    );
  });
});

describe('Run again', () => {
  test('asks first, repeats exactly this event, and is audited', async () => {
    const [, id] = await fixture.ids(`lane = 'crm' AND status = 'succeeded'`);
    const { eventId } = await fixture.operations.show(id!);
    const before = await fixture.ids('true');
    const question = await (await fixture.page(`messages/${id}`)).follow(/^Run again$/);
    expect(question.text).toMatch(/Run crm again\?.*writes and emails are repeated/);
    expect(await fixture.ids('true')).toEqual(before);

    expect((await question.click('Run again')).notice).toContain('crm runs again');
    await fixture.reach(2, `event_id = '${eventId}' AND status = 'succeeded'`);
    expect(await fixture.ids('true')).toHaveLength(before.length + 1);
    expect((await fixture.page(`messages/${id}`)).rows('Deliveries')).toHaveLength(2);
    expect((await fixture.operations.audit({ type: 'events_replayed' })).events).toMatchObject([
      { actor: 'ada', payload: { handler: 'crm', events: 1, eventId } },
    ]);
  });

  test('is refused while the last repeat has not ended', async () => {
    const id = await idOf('crm');
    await fixture.operations.pause({ channel: 'handlers', lane: 'crm' }, ada);
    const [first, second] = [await fixture.page(`run-again?id=${id}`), await fixture.page(`run-again?id=${id}`)];
    expect((await first.click('Run again')).notice).toContain('nothing runs while crm is paused');
    await fixture.reach(2, `event_id = '${(await fixture.operations.show(id)).eventId}'`);
    expect((await second.click('Run again')).notice).toMatch(/^Nothing was changed.*already been queued again/);
  });

  test('warns that an ordered handler has had a newer event', async () => {
    await fixture.record(...jobs('ledger', 2, { key: 'b' }));
    await fixture.reach(2, `lane = 'ledger' AND status = 'succeeded'`);
    expect((await fixture.page(`run-again?id=${await idOf('ledger')}`)).text).toContain('could undo its work');
  });

  test.each([
    ['payments', 'inbox'],
    ['reminder', 'latestOnly'],
    ['search', 'pending or has failed'],
  ])('is not offered for %s, and its page says why', async (handler, reason) => {
    const id = await idOf(handler, 'true');
    expect((await fixture.page(`messages/${id}`)).text).not.toContain('Run again');
    const page = await fixture.page(`run-again?id=${id}`);
    expect(page.text).toContain(reason);
    expect(page.html).not.toContain('method="post"');
  });

  test('is replaced by the reason on the page of a success that can’t be repeated', async () => {
    const page = await fixture.page(`messages/${await idOf('payments')}`);
    expect(page.heading).toContain('A message of the inbox can’t be replayed.');
  });

  test('is not offered to users who may not act', async () => {
    const id = await idOf('export');
    for (const path of [`messages/${id}`, `run-again?id=${id}`]) {
      expect((await fixture.page(path, 'reader')).text).not.toContain('Run again');
    }
  });

  test('is a replay with eventId in code, the API and the command line', async () => {
    const { eventId } = await fixture.operations.show(await idOf('export'));
    const request = { handler: 'export', eventId };
    expect(await fixture.operations.previewReplay(request)).toMatchObject({ count: 0, skipped: { handled: 1 } });
    expect(await fixture.api(`replays/preview?handler=export&again=true&eventId=${eventId}`)).toMatchObject({
      count: 1,
    });
    expect(await fixture.command('replay', '--handler', 'export', '--again', '--event-id', eventId)).toContain(
      'Queued 1 event',
    );
    for (const wrong of [{ eventId: uuidv7() }, { handler: 'crm' }]) {
      await expect(fixture.operations.replay({ ...request, ...wrong }, ada)).rejects.toThrow('a stored event of type');
    }
    for (const wrong of [{ eventId: '' }, { subject: 'a' }]) {
      await expect(fixture.operations.replay({ ...request, ...wrong }, ada)).rejects.toMatchObject({ path: 'eventId' });
    }
  });
});
