import { randomUUID } from 'node:crypto';
import { Injectable, type OnModuleInit } from '@nestjs/common';
import {
  DeliveryNotFoundError,
  DeliveryOperations,
  DeliveryRecorder,
  type EventProgress,
  failed,
  gaveUp,
  InvalidRequestError,
  postponed,
  RequestTimeoutError,
  scheduled,
  skipped,
} from 'nest-deliveries';
import { Client } from 'pg';
import { emailHandlerOf, subscribe } from '../../../support/handlers/named-applications';
import { handlerOf, orderPaid } from '../../../support/handlers/handlers';
import { gate, until } from '../../../support/until';
import {
  by,
  countsWith,
  endedProgress,
  importAsked,
  Notices,
  noticeSent,
  pictureFound,
  rowRead,
  useImports,
  useSharedImports,
} from './support';

describe('eventProgress', () => {
  const fixture = useSharedImports();
  const { emit, withRow } = fixture;

  it('counts each delivery of a channel under one status', async () => {
    const { operations } = withRow();
    const eventId = await emit(noticeSent({ to: ['ada', 'bob', 'skips', 'fails', 'later 1', 'later 2'] }));
    await emit(noticeSent({ to: ['later, of another event'] }));
    await fixture.reach(3);
    await fixture.reach(1, 'failed');
    const [first, second] = (await operations.list({ eventId, status: 'pending' })).deliveries;
    await operations.cancel(first!.id, by);
    expect(await operations.eventProgress(eventId, 'notices')).toEqual({
      hasEnded: false,
      counts: { notices: { pending: 1, succeeded: 2, skipped: 1, failed: 1, cancelled: 1 } },
      deleted: 0,
    });

    await operations.cancel(second!.id, by);
    expect((await operations.eventProgress(eventId, 'notices')).hasEnded).toBe(true);
  });

  it('follows the events of named handlers to any depth, and into channels', async () => {
    const depth = 150;
    const { operations } = withRow(
      async ({ n }) => void (await emit(n < depth ? rowRead({ n: n + 1 }) : noticeSent({ to: ['ada'] }))),
    );
    const eventId = await emit(rowRead({ n: 1 }));
    expect((await endedProgress(operations, eventId, ['row', 'notices'])).counts).toEqual({
      row: countsWith({ succeeded: depth }),
      notices: countsWith({ succeeded: 1 }),
    });
  });

  it('has an entry for a name without deliveries, and counts a repeated name once', async () => {
    const { operations } = withRow();
    const eventId = await emit(importAsked({ rows: 0 }));
    expect((await endedProgress(operations, eventId, ['split', 'row', 'split'])).counts).toEqual({
      split: countsWith({ succeeded: 1 }),
      row: countsWith(),
    });
  });

  it('throws for names that would read as ended, and lists the known ones', async () => {
    const { operations } = withRow();
    const eventId = await emit(importAsked({ rows: 1 }));
    await fixture.reach(2);
    const known = 'Known names: notices, row, split.';
    const cases: [names: unknown, ...words: string[]][] = [
      [[], 'got none', known],
      [undefined, 'got none', known],
      ['', 'got none', known],
      [['split', undefined], 'got none', known],
      [['split', 'rows'], 'got "rows" (did you mean "row"?)', known],
      ['Split', 'did you mean "split"', known],
      ['split,row', 'got "split,row"', known],
      ['split (import_asked)', known],
      ['constructor', known],
      ...['handlers', 'email.handlers', 'handlers.incoming'].map((name): [unknown, string, string] => [
        ['split', name],
        'Name each handler',
        known,
      ]),
      [[Notices], 'must be the name of a handler or a channel'],
      [null, 'must be the name of a handler or a channel'],
      ['a\0b', 'names'],
      ['row', 'must include a handler of the event "import_asked", got row. Add the handler that records their events'],
    ];
    for (const [names, ...words] of cases) {
      const error = await operations.eventProgress(eventId, names as string).catch((thrown: unknown) => thrown);
      expect(error).toBeInstanceOf(InvalidRequestError);
      for (const part of words) {
        expect(String(error)).toContain(part);
      }
    }
  });

  it('throws a timeout when PostgreSQL cancels its statement, whose limit is 30 seconds', async () => {
    const { operations } = withRow();
    const eventId = await emit(noticeSent({ to: [] }));
    const locker = new Client({ connectionString: fixture.database.url });
    await locker.connect();
    fixture.onCleanup(() => locker.end());
    await locker.query('BEGIN; LOCK deliveries.delivery_causes');
    const refusal = operations.eventProgress(eventId, 'notices').catch((error: unknown) => error);
    // A cancel has the same error code as statement_timeout, and saves the wait.
    const cancelSql = `SELECT pg_cancel_backend(pid) FROM pg_stat_activity
      WHERE datname = current_database() AND wait_event_type = 'Lock' AND query LIKE '%RECURSIVE walk%'`;
    await until('the statement waits', async () => (await fixture.database.query(cancelSql)).length);
    expect(await refusal).toBeInstanceOf(RequestTimeoutError);
    expect(String(await refusal)).toContain('30 s');
  });
});

describe('what eventProgress counts', () => {
  const fixture = useImports();
  const { emit, split, row } = fixture;

  it.each([false, true])('tells a skip from a success after a retry (transactional: %s)', async (transactional) => {
    const flaky = row(
      ({ n }, { attempt }) => {
        if (attempt === 1) {
          throw new Error('Not yet.');
        }
        return n === 0 ? skipped('empty') : undefined;
      },
      { transactional },
    );
    const { operations } = await fixture.startWith([split(), flaky]);
    const { counts } = await endedProgress(operations, await emit(importAsked({ rows: 3 })), ['split', 'row']);
    expect(counts.row).toEqual(countsWith({ succeeded: 2, skipped: 1 }));
  });

  it('neither waits for other handlers nor follows their events', async () => {
    const { operations } = await fixture.startWith([
      split(),
      row(),
      handlerOf(importAsked, { name: 'survey', delay: '7d' }),
      handlerOf(importAsked, { name: 'split-sample' }, async () => void (await emit(rowRead({ n: 99 })))),
    ]);
    const eventId = await emit(importAsked({ rows: 2 }));
    await fixture.reach(5);
    expect(await operations.eventProgress(eventId, ['split', 'row'])).toEqual({
      hasEnded: true,
      counts: { split: countsWith({ succeeded: 1 }), row: countsWith({ succeeded: 2 }) },
      deleted: 0,
    });
    expect((await operations.eventProgress(eventId, ['split', 'split-sample', 'row'])).counts.row.succeeded).toBe(3);
    expect((await operations.eventProgress(eventId, 'survey')).hasEnded).toBe(false);
  });

  it('waits for a named reaction to a final failure', async () => {
    const { operations } = await fixture.startWith([
      row(() => failed('bad_row')),
      handlerOf(gaveUp(rowRead, 'row'), { name: 'row-failed', delay: '1h' }),
    ]);
    const eventId = await emit(rowRead({ n: 1 }));
    expect((await endedProgress(operations, eventId, 'row')).counts.row).toEqual(countsWith({ failed: 1 }));
    expect(await operations.eventProgress(eventId, ['row', 'row-failed'])).toMatchObject({
      hasEnded: false,
      counts: { 'row-failed': { pending: 1 } },
    });
  });

  it('counts the deliveries of a subscriber that is down as pending, also in a process without its code', async () => {
    const subscriber = await fixture.startWith([row()], subscribe, 'worker');
    await subscriber.close();
    const { operations } = await fixture.startWith([split()]);
    const eventId = await emit(importAsked({ rows: 2 }));
    await fixture.reach(1);
    expect(await operations.eventProgress(eventId, ['split', 'row'])).toMatchObject({
      hasEnded: false,
      counts: { row: countsWith({ pending: 2 }) },
    });

    await fixture.startWith([row()], subscribe, 'worker');
    expect((await endedProgress(operations, eventId, ['split', 'row'])).counts.row.succeeded).toBe(2);
  });

  it('counts the emails of a handler', async () => {
    const { withEmail } = await fixture.mail();
    const handlers = [emailHandlerOf('receipt'), emailHandlerOf('receipt-copy')];
    const { operations } = await fixture.startWith(handlers, { ...withEmail(), run: [] });
    const eventId = await emit(orderPaid({ orderId: '1' }));
    expect((await operations.eventProgress(eventId, 'receipt')).counts).toEqual({
      receipt: countsWith({ pending: 1 }),
    });

    await fixture.startWith(handlers, withEmail());
    expect((await endedProgress(operations, eventId, 'receipt')).counts.receipt).toEqual(countsWith({ succeeded: 1 }));
  });

  it('reports a channel without deliveries as ended, also in a process without that channel', async () => {
    const sender = await fixture.startWith([Notices], {}, 'sender');
    const eventId = await emit(noticeSent({ to: [] }));
    const other = await fixture.startWith([]);
    for (const { operations } of [sender, other]) {
      expect(await operations.eventProgress(eventId, 'notices')).toEqual({
        hasEnded: true,
        counts: { notices: countsWith() },
        deleted: 0,
      });
    }
  });
});

describe('a delivery that latestOnly has replaced', () => {
  const fixture = useImports();
  const { emit, split, row } = fixture;

  it('counts as its successor, and waits for what the successor records', async () => {
    const [rowMayEnd, pictureMayEnd] = [gate(), gate()];
    const ran: number[] = [];
    const latest = row(
      async ({ n }) => {
        ran.push(n);
        await rowMayEnd.passed;
        await emit(pictureFound({ n }));
      },
      { latestOnly: () => 'one key' },
    );
    const handlers = [latest, handlerOf(pictureFound, { name: 'picture' }, () => pictureMayEnd.passed)];
    const { operations } = await fixture.startWith(handlers, { run: [] });
    const eventId = await emit(rowRead({ n: 1 }));
    await emit(rowRead({ n: 2 }));
    const progress = () => operations.eventProgress(eventId, ['row', 'picture']);
    expect((await progress()).counts.row).toEqual(countsWith({ pending: 1 }));

    await fixture.startWith(handlers);
    await until('the successor runs', () => ran.length === 1);
    await fixture.reach(1);
    expect(await progress()).toMatchObject({ hasEnded: false, counts: { row: countsWith({ pending: 1 }) } });

    rowMayEnd.open();
    await fixture.reach(2);
    expect(await progress()).toMatchObject({
      hasEnded: false,
      counts: { row: countsWith({ succeeded: 1 }), picture: countsWith({ pending: 1 }) },
    });

    pictureMayEnd.open();
    expect((await endedProgress(operations, eventId, ['row', 'picture'])).counts.picture.succeeded).toBe(1);
    expect(ran).toEqual([2]);
  });

  it('counts once if its successor belongs to the same event, whose events count once too', async () => {
    const latest = row(async ({ n }) => void (await emit(pictureFound({ n }))), { latestOnly: () => 'one key' });
    const { operations } = await fixture.startWith([split(), latest, handlerOf(pictureFound, { name: 'picture' })]);
    const eventId = await emit(importAsked({ rows: 5 }));
    const { counts } = await endedProgress(operations, eventId, ['split', 'row', 'picture']);
    expect(counts.row).toEqual(countsWith({ succeeded: 5 }));
    expect(counts.picture).toEqual(countsWith({ succeeded: 1 }));
  });

  it('counts as failed if its successor fails', async () => {
    const { operations } = await fixture.startWith([
      split(),
      row(() => failed('bad_row'), { latestOnly: () => 'one key' }),
    ]);
    const { counts } = await endedProgress(operations, await emit(importAsked({ rows: 3 })), ['split', 'row']);
    expect(counts.row).toEqual(countsWith({ failed: 3 }));
  });
});

describe('hasEnded', () => {
  const fixture = useImports();
  const { emit, split, row } = fixture;

  it('stays false while a cancelled attempt may record events, and then waits for those', async () => {
    const [started, mayRecord] = [gate(), gate()];
    const slow = row(async () => {
      started.open();
      await mayRecord.passed;
      await emit(noticeSent({ to: ['later'] }));
    });
    const { operations } = await fixture.startWith([slow, Notices], { lease: '10m' });
    const eventId = await emit(rowRead({ n: 1 }));
    await started.passed;
    await operations.cancel((await operations.list({ eventId })).deliveries[0]!.id, by);
    expect(await operations.eventProgress(eventId, 'row')).toMatchObject({
      hasEnded: false,
      counts: { row: countsWith({ cancelled: 1 }) },
    });

    mayRecord.open();
    await fixture.reach(1, 'pending');
    await fixture.advance('11m');
    expect((await operations.eventProgress(eventId, 'row')).hasEnded).toBe(true);
    expect((await operations.eventProgress(eventId, ['row', 'notices'])).hasEnded).toBe(false);
  });

  it("becomes false again after an operator's retry and after a replay, but the last step doesn't run again", async () => {
    const seen: EventProgress<'split' | 'row'>[] = [];
    const done = handlerOf(importAsked, { name: 'done', transactional: true }, async (_, { delivery }) => {
      const progress = await operations.eventProgress(delivery.eventId, ['split', 'row']);
      return progress.hasEnded ? void seen.push(progress) : postponed('1s', { onlyThis: true });
    });
    const failsOnce = row(({ n }, { attempt }) => (n === 0 && attempt === 1 ? failed('bad_row') : undefined));
    const { operations } = await fixture.startWith([split(), failsOnce, done]);
    const eventId = await emit(importAsked({ rows: 2 }));
    await operations.waitFor(eventId, 'done', { timeout: '1m' });
    const rowHandler = { channel: 'handlers', lane: 'row' };
    const progress = () => operations.eventProgress(eventId, ['split', 'row']);

    await operations.pause(rowHandler, by);
    const [failure] = (await operations.list({ eventId, status: 'failed' })).deliveries;
    await operations.retry(failure!.id, by);
    expect(await progress()).toMatchObject({
      hasEnded: false,
      counts: { row: countsWith({ succeeded: 1, pending: 1 }) },
    });
    await operations.resume(rowHandler, by);
    expect((await endedProgress(operations, eventId, ['split', 'row'])).counts.row).toEqual(
      countsWith({ succeeded: 2 }),
    );

    await operations.pause(rowHandler, by);
    const [success] = (await operations.list({ eventId, handler: 'row' })).deliveries.filter(
      ({ id }) => id !== failure!.id,
    );
    await operations.replay({ handler: 'row', eventId: success!.eventId, again: true }, by);
    await until('the replayed row is pending', async () => !(await progress()).hasEnded);
    await operations.resume(rowHandler, by);
    expect((await endedProgress(operations, eventId, ['split', 'row'])).counts.row.succeeded).toBe(3);
    expect(seen.map(({ counts }) => counts.row)).toEqual([countsWith({ succeeded: 1, failed: 1 })]);
  });
});

describe('deleted deliveries', () => {
  const fixture = useImports();
  const { emit, split, row } = fixture;

  it('are counted after a purge, whatever their name', async () => {
    const survey = handlerOf(noticeSent, { name: 'survey', delay: '7d', recipient: () => ({ accountId: 'later 1' }) });
    const { operations, recorder } = await fixture.startWith([Notices, survey]);
    const eventId = await emit(noticeSent({ to: ['later 1', 'later 2'] }));
    for (const channel of ['notices', 'handlers']) {
      await recorder.transaction((tx) => operations.purge(tx, channel, { recipient: { accountId: 'later 1' } }));
    }
    expect(await operations.eventProgress(eventId, 'notices')).toEqual({
      hasEnded: false,
      counts: { notices: countsWith({ pending: 1 }) },
      deleted: 2,
    });
  });

  it('still lead to what they recorded, until their event is deleted too', async () => {
    const retention = { succeeded: '1h', events: '2d' } as const;
    const { operations, cleaner } = await fixture.startWith([split(), row(undefined, { delay: '30d' })], { retention });
    const eventId = await emit(importAsked({ rows: 2 }));
    await fixture.reach(1);
    await fixture.advance('2h');
    await cleaner.runOnce();
    expect(await operations.eventProgress(eventId, ['split', 'row'])).toEqual({
      hasEnded: false,
      counts: { split: countsWith(), row: countsWith({ pending: 2 }) },
      deleted: 1,
    });

    await fixture.advance('3d');
    await cleaner.runOnce();
    await expect(operations.eventProgress(eventId, ['split', 'row'])).rejects.toThrow(DeliveryNotFoundError);
  });

  it('are counted for a tick, which has no event type to match the name with', async () => {
    const nightly = handlerOf(scheduled('0 0 29 2 *'), { name: 'nightly' });
    const { operations, cleaner } = await fixture.startWith([nightly], { retention: { succeeded: '1h' } });
    await operations.runNow('nightly', by);
    await fixture.reach(1);
    const { eventId } = (await operations.list()).deliveries[0]!;
    expect((await operations.eventProgress(eventId, 'nightly')).counts.nightly.succeeded).toBe(1);
    await fixture.advance('2h');
    await cleaner.runOnce();
    expect(await operations.eventProgress(eventId, 'nightly')).toMatchObject({ hasEnded: true, deleted: 1 });
  });
});

describe('mistakes', () => {
  const fixture = useImports();
  const { emit, split, row } = fixture;

  it('throws for an event that is not stored', async () => {
    const { operations, recorder } = await fixture.startWith([row(undefined, { delay: '1h' })]);
    const eventId = await emit(rowRead({ n: 1 }));
    const [delivery] = (await operations.list()).deliveries;
    await operations.cancel(delivery!.id, by);
    const [audited] = (await operations.audit()).events;
    const refusal = (id: unknown) => operations.eventProgress(id as string, 'row').catch((error: unknown) => error);

    const uncommitted = await recorder.transaction(async () => refusal(await emit(rowRead({ n: 2 }))));
    const others = await Promise.all([randomUUID(), audited!.id, undefined, null, '', 42, 'row_read'].map(refusal));
    for (const error of [uncommitted, ...others]) {
      expect(error).toBeInstanceOf(DeliveryNotFoundError);
    }
    expect(String(uncommitted)).toMatch(/There is no event "[\w-]+"\. .* only after the commit/);
    expect(String(await refusal(undefined))).toContain('Pass the eventId that emit or record returned');
    expect(String(await refusal(delivery!.id))).toContain('This is the id of a delivery');
    expect(await refusal(` "${eventId.toUpperCase()}"\n`)).toMatchObject({ hasEnded: true });
  });

  it('knows the handlers of its own process in a startup hook', async () => {
    let progress: EventProgress | undefined;
    @Injectable()
    class Seeder implements OnModuleInit {
      constructor(
        private readonly recorder: DeliveryRecorder,
        private readonly operations: DeliveryOperations,
      ) {}

      async onModuleInit(): Promise<void> {
        const { eventId } = await this.recorder.emit(importAsked({ rows: 1 }));
        progress = await this.operations.eventProgress(eventId, ['split', 'row']);
      }
    }
    await fixture.startWith([split(), row(), Seeder], { run: [] });
    expect(progress?.counts).toEqual({ split: countsWith({ pending: 1 }), row: countsWith() });
  });
});
