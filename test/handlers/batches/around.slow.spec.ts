// What `handlers.around` sees of a call, and how the call's deliveries end if `around` returns another outcome.
import { type AroundHandler, failed, type Outcome, skipped, succeeded } from 'nest-deliveries';
import { record } from '../../support/fixture';
import { noWorkers, sendAll } from '../../support/handlers/jobs';
import { useHandlers } from '../../support/handlers/handlers';
import { batchHandler, views } from './support';

const fixture = useHandlers();
const statuses = async () => (await fixture.rows()).map(({ status }) => status);

it.each([
  ['a list of outcomes', 2, {}, [failed('schema'), undefined], succeeded()],
  ['a list with one outcome', 1, {}, [failed('schema')], failed('schema')],
  ['a committed batch', 2, { transactional: true }, skipped('bot'), skipped('bot')],
])('around gets an ordinary outcome for %s', async (_, count, options, result, expected) => {
  const seen: Outcome[] = [];
  const around: AroundHandler = async (_attempt, run) => void seen.push(await run());
  const { provider } = batchHandler({ tenant: 'all', batchSize: 10, ...options }, () => result);
  const app = await fixture.start([provider], { ...noWorkers, handlers: { around } });
  await record(app, ...views(count));
  await sendAll(app);
  expect(seen).toStrictEqual([expected]);
});

it.each([
  ['a success keeps', succeeded(), ['failed', 'succeeded']],
  ['another outcome replaces', failed('refused'), ['failed', 'failed']],
])('%s the list of outcomes, if around returns it', async (_, returned, expected) => {
  const around: AroundHandler = (_attempt, run) => run().then(() => returned);
  const { provider } = batchHandler({ tenant: 'all', batchSize: 10 }, () => [failed('schema'), undefined]);
  const app = await fixture.start([provider], { ...noWorkers, handlers: { around } });
  await record(app, ...views(2));
  await sendAll(app);
  expect(await statuses()).toEqual(expected);
});

it.each([
  ['a list of outcomes', {}, [failed('schema'), undefined]],
  ['a commit', { transactional: true }, undefined],
])('around may answer a later call with the outcome that it has cached after %s', async (_, options, result) => {
  let cached: Promise<Outcome> | undefined;
  const around: AroundHandler = (_attempt, run) => (cached ??= run());
  const { provider } = batchHandler({ tenant: 'all', batchSize: 2, ...options }, () => result);
  const app = await fixture.start([provider], { ...noWorkers, handlers: { around } });
  await record(app, ...views(4));
  await sendAll(app);
  expect((await statuses()).slice(2)).toEqual(['succeeded', 'succeeded']);
});
