// A batch is bounded by bytes, so that large payloads neither stall a handler nor exhaust its memory.
import { WorkerDatabase } from '../../../libs/queue/src/database/connections/worker-database';
import { record } from '../../support/fixture';
import { noWorkers, sendAll } from '../../support/handlers/jobs';
import { useHandlers } from '../../support/handlers/handlers';
import { shareBatchHandlers } from './shared-handlers';
import { batchHandler, views } from './support';

const fixture = useHandlers();
const sizesOf = (calls: readonly number[][]): number[] => calls.map(({ length }) => length);

describe('a batch', () => {
  const addHandler = shareBatchHandlers(fixture);

  it.each([
    [150_000, addHandler({ batchSize: 1_000 }), [100]],
    [240_000, addHandler({ batchSize: 1_000 }), [71, 29]],
  ])('stops at about 16 MiB, also if PostgreSQL compresses payloads of %d bytes', async (bytes, handler, sizes) => {
    const { app, calls, recordViews } = handler;
    await recordViews(100);
    const addText = `UPDATE deliveries.deliveries SET payload = payload || jsonb_build_object('text', repeat('x', $1))`;
    await fixture.database.query(addText, [bytes]);

    await sendAll(app());

    expect(sizesOf(calls)).toEqual(sizes);
    expect(await fixture.ended()).toMatchObject(Array(100).fill({ status: 'succeeded', attempts: 1 }));
  });
});

/** Makes the next claims of batches end with these errors, each after ten seconds by the process's clock. */
function failBatchClaims(...errors: Error[]): void {
  // oxlint-disable-next-line typescript/unbound-method -- the spy calls it with its own `this`
  const { query } = WorkerDatabase.prototype;
  const now = performance.now.bind(performance);
  let aheadMs = 0;
  const clock = jest.spyOn(performance, 'now').mockImplementation(() => now() + aheadMs);
  const queries = jest.spyOn(WorkerDatabase.prototype, 'query').mockImplementation(function (
    this: WorkerDatabase,
    name,
    ...rest
  ) {
    const error = name.startsWith('deliveries_claim_batch') ? errors.shift() : undefined;
    if (!error) return query.call(this, name, ...rest);
    aheadMs += 10_000;
    return Promise.reject(error);
  });
  fixture.onCleanup(() => [clock, queries].forEach((spy) => spy.mockRestore()));
}

const serverTimeout = Object.assign(new Error('canceling statement due to statement timeout'), { code: '57014' });

it.each([
  [
    'is halved after each timeout, and grows again',
    [new Error('Query read timeout'), serverTimeout],
    [1, 1, 3, 5, 9, 1],
  ],
  ['keeps its size after other errors', [new Error('Connection terminated')], [1, 9, 9, 1]],
])('the claim for a batch %s', async (_, errors, sizes) => {
  const { provider, calls } = batchHandler({ batchSize: 9 });
  const app = await fixture.start([provider], { ...noWorkers, lease: '1m' });
  await record(app, ...views(20));
  failBatchClaims(...errors);
  await sendAll(app);
  expect(sizesOf(calls)).toEqual(sizes);
});
