import { scheduled } from 'nest-deliveries';
import { until } from '../../support/until';
import { daily, tick, useSchedules } from './support';

const { stage, runs, report, start } = useSchedules();

it('begins with the next tick, and passes each planned time', async () => {
  const { tester } = await start([report()]);
  expect(await tester.drain()).toEqual([]);
  await tester.drain({ until: '3d' });
  expect(runs).toEqual([tick(0), tick(1), tick(2)]);
});

it('ticks without a poll', async () => {
  await stage.start([report({}, undefined, scheduled('* * * * * *'))], { pollInterval: '1h' });
  await until('two ticks have run', () => runs.length >= 2);
  expect(runs[0]).toMatch(/:\d\d\.000Z$/);
});

it('runs now, and leaves the schedule as it is', async () => {
  const { operations } = await stage.start([report()]);
  const { deliveryId } = await operations.runNow('report', { actor: 'operator' });
  expect(await stage.ended()).toMatchObject([{ id: deliveryId, status: 'succeeded' }]);
  expect(await operations.schedules()).toMatchObject([
    { expression: daily(), lastAt: null, nextAt: new Date(tick(0)) },
  ]);
});
