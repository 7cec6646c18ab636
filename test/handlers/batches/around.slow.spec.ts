// What `handlers.around` sees of a call, and how the call's deliveries end if `around` returns another outcome.
import { type AroundHandler, failed, type Outcome, skipped, succeeded } from 'nest-deliveries';
import { useHandlers } from '../../support/handlers/handlers';
import { shareBatchHandlers } from './shared-handlers';

const fixture = useHandlers();
const statuses = async () => (await fixture.rows()).map(({ status }) => status);

let around: AroundHandler;
const addHandler = shareBatchHandlers(fixture, { handlers: { around: (attempt, run) => around(attempt, run) } });
const returning = (result: unknown, options = {}) =>
  addHandler({ tenant: 'all', batchSize: 10, ...options }, () => result);

it.each([
  ['a list of outcomes', 2, returning([failed('schema'), undefined]), succeeded()],
  ['a list with one outcome', 1, returning([failed('schema')]), failed('schema')],
  ['a committed batch', 2, returning(skipped('bot'), { transactional: true }), skipped('bot')],
])('around gets an ordinary outcome for %s', async (_, count, { send }, expected) => {
  const seen: Outcome[] = [];
  around = async (_attempt, run) => void seen.push(await run());
  await send(count);
  expect(seen).toStrictEqual([expected]);
});

it.each([
  ['a success keeps', returning([failed('schema'), undefined]), succeeded(), ['failed', 'succeeded']],
  ['another outcome replaces', returning([failed('schema'), undefined]), failed('refused'), ['failed', 'failed']],
])('%s the list of outcomes, if around returns it', async (_, { send }, returned, expected) => {
  around = (_attempt, run) => run().then(() => returned);
  await send(2);
  expect(await statuses()).toEqual(expected);
});

it.each([
  ['a list of outcomes', returning([failed('schema'), undefined], { batchSize: 2 })],
  ['a commit', returning(undefined, { batchSize: 2, transactional: true })],
])('around may answer a later call with the outcome that it has cached after %s', async (_, { send }) => {
  let cached: Promise<Outcome> | undefined;
  around = (_attempt, run) => (cached ??= run());
  await send(4);
  expect((await statuses()).slice(2)).toEqual(['succeeded', 'succeeded']);
});
