import { randomUUID } from 'node:crypto';
import {
  type DeliveryFilter,
  type DeliveryOperations,
  DeliveryRecorder,
  failed,
  InvalidRequestError,
  type Operation,
} from 'nest-deliveries';
import { Client } from 'pg';
import { useApp } from '../../../support/fixture';
import { handlerOf } from '../../../support/handlers/handlers';
import { until } from '../../../support/until';
import { ServedPage } from '../../../support/operators/served-page';
import { startDashboardApp } from '../../../support/operators/dashboard-app';
import { runCommand } from '../../../support/operators/commands';
import { by, countsWith, importAsked, Notices, noticeSent, rowRead, useImports, useSharedImports } from './support';

const laterOnes = (length: number): string[] => Array.from({ length }, (_, n) => `later ${n}`);

async function finished(operations: DeliveryOperations, begun: Promise<Operation>): Promise<Operation> {
  const { id } = await begun;
  return until('the operation has ended', async () => {
    const operation = await operations.operation(id);
    return operation.endedAt !== null && operation;
  });
}

describe('the condition eventId', () => {
  const fixture = useSharedImports();
  const { emit, withRow } = fixture;

  /** Two imports of three rows each. The first row fails once, and each other one records a notice that stays pending. */
  async function twoImports() {
    const { operations } = withRow(async ({ n }, { attempt }) => {
      if (n === 0) {
        return attempt === 1 ? failed('bad_row') : undefined;
      }
      await emit(noticeSent({ to: [`later ${n}`] }));
      return undefined;
    });
    const eventId = await emit(importAsked({ rows: 3 }));
    const otherId = await emit(importAsked({ rows: 3 }));
    await fixture.reach(6);
    await fixture.reach(2, 'failed');
    const found = async (filter: DeliveryFilter): Promise<string[]> => {
      const { deliveries } = await operations.list(filter);
      expect(await operations.count(filter)).toEqual({ count: deliveries.length, capped: false });
      return deliveries.map(({ destination, status }) => `${destination} ${status}`).toSorted();
    };
    return { operations, eventId, otherId, found };
  }

  it('selects the deliveries of an event and of all that followed from it, together with other conditions', async () => {
    const { operations, eventId, otherId, found } = await twoImports();
    expect(await found({ eventId })).toEqual([
      'later 1 pending',
      'later 2 pending',
      'row (row_read) failed',
      'row (row_read) succeeded',
      'row (row_read) succeeded',
      'split (import_asked) succeeded',
    ]);
    expect(await found({ eventId, handler: 'row', status: 'failed' })).toEqual(['row (row_read) failed']);
    expect(await found({ eventId, error: 'bad_row' })).toEqual(['row (row_read) failed']);
    expect(await found({ eventId, channel: 'notices', state: 'scheduled' })).toHaveLength(2);
    expect(await found({ eventId, customer: 'later 1' })).toEqual(['later 1 pending']);
    expect(await found({ eventId, olderThan: '1h' })).toEqual([]);

    const failures = (await operations.list({ status: 'failed' })).deliveries;
    expect(await found({ eventId: otherId, ids: failures.map(({ id }) => id) })).toHaveLength(1);
    // The event of a row leads neither back to the import nor to the other rows.
    expect(await found({ eventId: failures[0]!.eventId })).toEqual(['row (row_read) failed']);
  });

  it('selects nothing for an unknown id, reads a pasted one, and refuses other text', async () => {
    const { operations, eventId, found } = await twoImports();
    expect(await found({ eventId: randomUUID() })).toEqual([]);
    expect(await found({ eventId: ` "${eventId.toUpperCase()}",\n` })).toHaveLength(6);
    for (const text of ['import_asked', '', eventId.slice(1), null, 42, [eventId]]) {
      const conditions = { eventId: text as string, status: 'pending' } as const;
      for (const call of [
        () => operations.list(conditions),
        () => operations.count(conditions),
        () => operations.begin('cancel', conditions, by),
      ]) {
        await expect(call()).rejects.toMatchObject({ constructor: InvalidRequestError, path: 'eventId' });
      }
    }
  });

  it('refuses a bulk action whose eventId is undefined, because it would change all other events too', async () => {
    const { operations } = withRow();
    const conditions = { eventId: undefined, status: 'pending' } as const;
    await expect(operations.begin('cancel', conditions, by)).rejects.toThrow(/eventId.* must not be undefined/);
    await expect(operations.preview('cancel', conditions)).rejects.toThrow(InvalidRequestError);
    expect((await operations.list(conditions)).deliveries).toEqual([]);
  });

  it('retries, cancels and restores only the deliveries of its event', async () => {
    const { operations, eventId, otherId, found } = await twoImports();
    const untouched = await found({ eventId: otherId });
    await finished(operations, operations.begin('retry', { eventId }, by));
    await fixture.reach(7);

    const conditions = { eventId, status: 'pending' } as const;
    expect(await operations.preview('cancel', conditions)).toMatchObject({ count: 2 });
    const cancel = await finished(operations, operations.begin('cancel', conditions, { ...by, startIn: 0 }));
    expect(cancel).toMatchObject({ done: 2, conditions });
    expect(await found({ eventId, status: 'cancelled' })).toHaveLength(2);
    expect(await found({ eventId: otherId })).toEqual(untouched);

    await finished(operations, operations.restore(cancel.id, by));
    expect(await found(conditions)).toHaveLength(2);
  });
});

describe('the condition eventId, with other handlers or options,', () => {
  const fixture = useImports();
  const { emit, row } = fixture;

  it('leaves out of a bulk action what is recorded after its beginning', async () => {
    const recordsLater = row(async () => void (await emit(noticeSent({ to: ['later 2'] }))));
    const { operations } = await fixture.startWith([
      recordsLater,
      handlerOf(rowRead, { name: 'survey', delay: '30d' }),
      Notices,
    ]);
    await operations.pause({ channel: 'handlers', lane: 'row' }, by);
    const eventId = await emit(rowRead({ n: 1 }));
    const begun = operations.begin('cancel', { eventId, status: 'pending' }, { ...by, startIn: '1h' });
    await begun;
    await operations.resume({ channel: 'handlers', lane: 'row' }, by);
    await fixture.reach(1);
    await fixture.advance('2h');
    expect(await finished(operations, begun)).toMatchObject({ expected: 2, done: 1, skipped: 1 });
    expect((await operations.eventProgress(eventId, ['row', 'survey', 'notices'])).counts).toEqual({
      row: countsWith({ succeeded: 1 }),
      survey: countsWith({ cancelled: 1 }),
      notices: countsWith({ pending: 1 }),
    });
  });

  it('pages through a large event, and finds one match among more deliveries than a page usually checks', async () => {
    const { operations } = await fixture.startWith([Notices], { run: [] });
    const eventId = await emit(noticeSent({ to: laterOnes(5_200) }));
    await fixture.database.query(`
      UPDATE deliveries.deliveries SET status = 'succeeded', settled_at = now() - substr(destination, 7)::integer * interval '1 s'
       WHERE substr(destination, 7)::integer >= 100`);
    const ids: string[] = [];
    let after: string | undefined;
    do {
      const page = await operations.list({ eventId, limit: 1_000, after });
      ids.push(...page.deliveries.map(({ id }) => id));
      after = page.next;
    } while (after !== undefined);
    expect([ids.length, new Set(ids).size]).toEqual([5_200, 5_200]);
    expect(await operations.list({ eventId, destination: 'later 5199' })).toMatchObject({
      deliveries: [{ status: 'succeeded' }],
      next: undefined,
    });
  });
});

/** The dashboard, with an event of 1,200 pending and two ended deliveries, and another event beside it. */
async function largeNotice(fixture: ReturnType<typeof useApp>) {
  const app = await startDashboardApp(fixture.database.url, { providers: [Notices] });
  fixture.onCleanup(() => app.close());
  const recorder = app.nest.get(DeliveryRecorder);
  await recorder.emit({ type: 'notice_sent', payload: { to: ['later, of another event'] } });
  const { eventId } = await recorder.emit(noticeSent({ to: ['ada', 'fails', ...laterOnes(1_200)] }));
  await fixture.reach(1);
  await fixture.reach(1, 'failed');
  return { ...app, eventId, recorder };
}

describe('operators, while deliveries change,', () => {
  const fixture = useApp();

  it('select by event in the admin API', async () => {
    const { url, eventId } = await largeNotice(fixture);
    const call = async (path: string, body?: object): Promise<[number, any]> => {
      const headers = { cookie: 'operator=anna', 'content-type': 'application/json' };
      const post = body && { method: 'POST', body: JSON.stringify(body) };
      const answer = await fetch(`${url}api/${path}`, { headers, ...post });
      const json: any = await answer.json();
      return [answer.status, json.data ?? json];
    };
    expect((await call(`deliveries?eventId=${eventId}&status=failed`))[1].deliveries).toHaveLength(1);
    expect((await call(`count?eventId=${eventId}`))[1]).toMatchObject({ count: 1_202 });
    expect((await call('deliveries?eventId=notice_sent'))[0]).toBe(400);
    const cancel = (id: unknown) =>
      call('operations', { kind: 'cancel', conditions: { eventId: id, status: 'pending' } });
    expect([(await cancel(''))[0], (await cancel(null))[0]]).toEqual([400, 400]);
    expect((await cancel(eventId))[1]).toMatchObject({ expected: 1_200 });
  });

  it('reach the list by searching for an event with more deliveries than fit into an address', async () => {
    const { url, recorder } = await largeNotice(fixture);
    const { eventId } = await recorder.emit(noticeSent({ to: laterOnes(600) }));
    expect((await ServedPage.open(`${url}search?q=${eventId}`)).headline).toBe('600 deliveries');
  });
});

describe('operators', () => {
  const fixture = useApp({ database: 'shared' });
  const shared = fixture.share(() => largeNotice(fixture));

  afterEach(() => jest.restoreAllMocks());

  it('select by event on the command line', async () => {
    const { eventId } = shared();
    const run = (...args: string[]) => runCommand(args, fixture.database.url);
    expect((await run('list', '--event-id', eventId, '--count')).stdout).toMatch(/^1,?202\b/);
    expect((await run('cancel', '--event-id', eventId, '--status', 'pending', '--dry-run')).stdout).toMatch(
      /\b1,?200\b/,
    );
    for (const text of ['notice_sent', '']) {
      expect(await run('cancel', '--event-id', text, '--status', 'pending')).toMatchObject({
        code: 2,
        stderr: expect.stringMatching(/eventId must be an id/),
      });
    }
    const { stdout } = await run('story', 'the notice');
    expect(stdout).toMatch(/followed from this event +1,200 pending\n +1 succeeded\n +1 failed\n/);
    expect(stdout).toContain(`--event-id ${eventId}`);
  });

  it("reach an event's list from its story, from a delivery, and through the filter form", async () => {
    const { url, eventId, operations } = shared();
    const { entries } = await operations.story('the notice');
    expect(entries).toMatchObject([
      { omitted: 1_102, counts: { pending: 1_200, succeeded: 1, failed: 1, cancelled: 0 } },
    ]);
    const story = await ServedPage.open(`${url}search?q=the+notice`);
    expect(story.text).toContain('All deliveries that followed from this event 1,200 pending, 1 succeeded, 1 failed');
    expect(story.text).not.toContain('not shown');
    expect((await story.follow(/^1,200 pending$/)).headline).toBe('1,200 pending deliveries');
    expect((await story.follow(/^1 failed$/)).headline).toBe('1 failed delivery');

    const delivery = await story.follow(/^ada$/);
    const list = await delivery.follow(new RegExp(`^${eventId}$`));
    expect(list.headline).toBe('1,202 deliveries');
    expect(list.html).toContain(`<input type="text" name="eventId" value="${eventId}"`);
    const refused = await ServedPage.open(`${url}messages?eventId=notice_sent`);
    expect([refused.status, refused.headline]).toEqual([400, 'Check the filter']);
  });

  it('read how many deliveries are not shown if counting them takes too long', async () => {
    const { url } = shared();
    const query = Reflect.get(Client.prototype, 'query');
    jest.spyOn(Client.prototype, 'query').mockImplementation(function (this: Client, ...given: any[]) {
      const isCount = String(given[0].text).includes('counts.*');
      return Reflect.apply(query, this, isCount ? ['SELECT pg_sleep(60)'] : given);
    });
    expect((await ServedPage.open(`${url}search?q=the+notice`)).text).toContain('1102 more deliveries not shown');
  });
});
