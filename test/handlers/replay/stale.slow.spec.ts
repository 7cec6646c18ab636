import { clockOf, inHours } from '../jobs/support';
import { record } from '../support';
import { changed, changes, useReplayStage } from './support';

const stage = useReplayStage();
const request = { handler: 'index' };
const dryRun = async (): Promise<string> => (await stage.command('replay', '--handler', 'index', '--dry-run')).stdout;

it('says how many reminders are overdue, and still replays them', async () => {
  await record(await stage.start(), ...changes(5));
  const times = [new Date(inHours(-500)), new Date(inHours(-1)), new Date(inHours(1)), null, new Date(NaN)];
  const worker = await stage.start([stage.index({ notBefore: ({ n }) => times[n] })]);
  expect(await worker.operations.previewReplay(request)).toMatchObject({
    count: 5,
    warnings: [expect.stringMatching(/^2 events are overdue.*at once.*skipped/)],
  });
  expect((await worker.operations.previewReplay({ ...request, subject: 'product_2' })).warnings).toEqual([
    expect.stringContaining('its story'),
  ]);
  expect(await dryRun()).toMatch(/Up to 5 events may be overdue.*exact number/s);
  expect((await stage.command('replay', '--handler', 'index')).stdout).toMatch(/overdue.*Queued 5 events/s);
});

it('counts the events whose delay is over without the code of the handler', async () => {
  const api = await stage.start();
  await record(api, ...changes(3));
  await clockOf(api).advance('2h');
  await record(api, ...changes(2));
  await stage.start([stage.index({ delay: '1h' })]);
  expect(await dryRun()).toMatch(/would get 5 events.*\n3 events are overdue/);
});

it('says how many events would follow a newer one of their key', async () => {
  const api = await stage.start();
  const worker = await stage.start([stage.index({ orderingKey: ({ n }) => (n === 3 ? null : n) })]);
  const preview = (more = {}) => worker.operations.previewReplay({ ...request, ...more });
  await record(api, ...changes(4));
  const { until, warnings } = await preview();
  expect(warnings).toEqual([]);

  await record(worker, changed({ n: 0 }), changed({ n: 1 }), changed({ n: 3 }));
  await record(api, changed({ n: 0 }));
  await stage.settled();
  const overtaken = expect.stringMatching(/^2 events are older than .*again/);
  expect(await preview()).toMatchObject({ count: 5, warnings: [overtaken] });
  expect((await preview({ until, again: true })).warnings).toContainEqual(overtaken);
  expect(await dryRun()).toContain('Up to 4 events may be older');

  // The advice of the warning: each key then ends with its newest event.
  expect((await preview({ again: true })).warnings).toEqual([expect.stringContaining('are repeated')]);
});
