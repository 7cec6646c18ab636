// `upgrade.slow.spec.ts` compares the rows and drains them. These tests read them as the application does.
import { until } from '../support/until';
import type { Message } from './support/fixture';
import { type Installation, installationOf } from './support/installation';
import { type Shop, startShop } from './support/shop';
import { albumProgress, portraitResult, studio } from './support/studio';

const handled: Message[] = [];
let old: Installation;
let shop: Shop;

const textsOf = (handler: string): string[] => handled.filter(({ to }) => to === handler).map(({ content }) => content);
const storedRows = (handler: string) => old.fixture.rows.deliveries!.filter(({ lane }) => lane === handler);
const albumWithSeat = () => storedRows('album').find(({ claim_token }) => claim_token !== null)!;
const newsletter = async () => (await shop.operations.schedules()).find(({ handler }) => handler === 'newsletter')!;

async function succeeded(handler: string): Promise<void> {
  for (const { id } of storedRows(handler)) {
    await until(`${handler} has succeeded`, async () => (await shop.operations.show(id)).status === 'succeeded');
  }
}

beforeAll(async () => {
  old = await installationOf('1.3.0');
  shop = await startShop(old.database.url, { migrate: true }, [studio(handled)]);
  await succeeded('print');
});

afterAll(async () => {
  await shop.module.close();
  await old.close();
});

it('returns a result and the progress of an unfinished job', async () => {
  const [portrait] = storedRows('portrait');
  const finished = await shop.operations.waitFor(portrait!.event_id, 'portrait', { timeout: 0 });
  expect(finished.status).toBe('succeeded');
  expect(finished.output).toEqual(portraitResult);
  const unfinished = await shop.operations.waitFor(albumWithSeat().event_id, 'album', { timeout: 0 });
  expect(unfinished.status).toBe('pending');
  expect(unfinished.output).toEqual(albumProgress);
});

it('shows the priorities, and runs the most urgent delivery first', async () => {
  const shown = await Promise.all(storedRows('print').map(({ id }) => shop.operations.show(id)));
  expect(shown.map(({ priority }) => priority)).toEqual([10, 1, 5, 2]);
  expect(textsOf('print')).toEqual(['level 1', 'level 2', 'level 5', 'level 10']);
});

it('keeps a postponed job waiting, and runs it at its time with all its attempts', async () => {
  const [film] = storedRows('film');
  const waiting = await shop.operations.show(film!.id);
  expect(waiting).toMatchObject({ status: 'pending', attempts: 0 });
  expect(textsOf('film')).toEqual([]);

  await old.database.query(
    `UPDATE deliveries.deliveries SET due_at = due_at - interval '20 minutes' WHERE lane = 'film'`,
  );
  await succeeded('film');
  expect(await shop.operations.show(film!.id)).toMatchObject({ attempts: 1 });
});

it('leaves a taken seat to its holder until the lease ends', async () => {
  const holder = albumWithSeat();
  const waiter = storedRows('album').find(({ id }) => id !== holder.id)!;
  const stillWaiting = await shop.operations.waitFor(waiter.event_id, 'album', { timeout: 1_000 });
  expect(stillWaiting.status).toBe('pending');
  expect(textsOf('album')).toEqual([]);

  await old.database.query('UPDATE deliveries.deliveries SET lease_expires_at = now() WHERE id = $1', [holder.id]);
  await succeeded('album');
  expect(textsOf('album').toSorted()).toEqual(['has the seat', 'waits for the seat']);
  expect((await shop.operations.show(holder.id)).output).toEqual(albumProgress);
});

it('keeps a schedule off, and skips its missed tick when it is switched on again', async () => {
  expect(await newsletter()).toMatchObject({ off: true, expression: '0 5 29 2 *', lastAt: null });

  await shop.module.close();
  shop = await startShop(old.database.url, {}, [studio(handled, { isScheduleOn: true })]);
  await until('the next tick is planned', async () => (await newsletter()).nextAt.getTime() > Date.now());
  const switchedOn = await newsletter();
  expect(switchedOn.off).toBeUndefined();
  expect(switchedOn.lastAt).toBeNull();
});
