// The events that a batch records may belong to any of its deliveries, and so to any of their imports.
import { type DeliveryOperations } from 'nest-deliveries';
import { importAsked, pictureFound, type Row, rowRead, useImports } from './support';
import { noWorkers, sendAll } from '../../../support/handlers/jobs';
import { handlerOf } from '../../../support/handlers/handlers';

const fixture = useImports();
const names = ['split', 'row', 'picture'] as const;

/** Runs two imports of five rows, until only the rows' pictures wait. */
async function importTwice(batchSize: number) {
  const calls: number[] = [];
  const row = handlerOf(rowRead, { name: 'row', batchSize, batchRetries: false } as never, async (rows: unknown) => {
    calls.push((rows as Row[]).length);
    for (const { n } of rows as Row[]) await fixture.emit(pictureFound({ n }));
  });
  const picture = handlerOf(pictureFound, { name: 'picture', delay: '1d' });
  const app = await fixture.startWith([fixture.split(), row, picture], noWorkers);
  await app.operations.pause({ channel: 'handlers', lane: 'row' }, { actor: 'ada' });
  const imports = [await fixture.emit(importAsked({ rows: 5 })), await fixture.emit(importAsked({ rows: 5 }))];
  await sendAll(app);
  await app.operations.resume({ channel: 'handlers', lane: 'row' }, { actor: 'ada' });
  await sendAll(app);
  return { app, operations: app.operations, imports, calls };
}

/** Returns whether an import has ended, and how many of its pictures are counted and would be called off. */
async function picturesOf(operations: DeliveryOperations, eventId: string) {
  const { hasEnded, counts } = await operations.eventProgress(eventId, names);
  const { deliveries } = await operations.list({ eventId, handler: 'picture', status: 'pending' });
  return { hasEnded, counted: counts.picture.pending, selected: deliveries.length };
}

it('two imports in one batch both wait for its jobs, and neither counts or calls off those', async () => {
  const { app, operations, imports, calls } = await importTwice(10);
  expect(calls).toEqual([10]);
  for (const eventId of imports) {
    expect(await picturesOf(operations, eventId)).toEqual({ hasEnded: false, counted: 0, selected: 0 });
    expect(await operations.eventProgress(eventId, ['split', 'row'])).toMatchObject({
      hasEnded: true,
      counts: { row: { succeeded: 5 } },
    });
  }
  expect(fixture.logged('eventProgress')).toEqual([expect.stringContaining('option tenant')]);

  await fixture.database.query(`UPDATE deliveries.deliveries SET due_at = now() WHERE lane = 'picture'`);
  await sendAll(app);
  for (const eventId of imports) expect(await picturesOf(operations, eventId)).toMatchObject({ hasEnded: true });
});

it('the jobs of a batch from one import belong to that import', async () => {
  const { operations, imports, calls } = await importTwice(5);
  expect(calls).toEqual([5, 5]);
  for (const eventId of imports) {
    expect(await picturesOf(operations, eventId)).toEqual({ hasEnded: false, counted: 5, selected: 5 });
  }
  expect(fixture.logged('eventProgress')).toEqual([]);
});

it('no event of a batch ends before the jobs that the batch has recorded', async () => {
  const { operations } = await importTwice(5);
  for (const { event_id } of await fixture.rows(`lane = 'row'`)) {
    expect(await operations.eventProgress(event_id, ['row', 'picture'])).toMatchObject({ hasEnded: false });
  }
});
