import { DeliveryOperations, DeliveryRecorder, failed, scheduled } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { printStory } from '../../../libs/commands/src/commands/story.command';
import { startDashboardApp } from '../../support/operators/dashboard-app';
import { handlerOf, useHandlers } from '../../support/handlers/handlers';
import { edit, edited, editsOf, inHours, latestOnly, notBefore, noWorkers, tenant } from '../../support/handlers/jobs';
import { record } from '../../support/fixture';

const fixture = useHandlers();

it('says when a reminder runs and what replaced it, and counts neither as waiting or failed', async () => {
  const providers = [handlerOf(edited, { name: 'reminder', latestOnly, notBefore, tenant, keys: 'perTenant' })];
  const app = fixture.keep(
    await startDashboardApp(fixture.database.url, { providers, deliveries: { imports: [DeliveriesTestingModule] } }),
  );
  const operations = app.nest.get(DeliveryOperations);
  const page = async (path: string) => (await fetch(app.url + path, { headers: { cookie: 'operator=grace' } })).text();
  await record({ recorder: app.nest.get(DeliveryRecorder) }, edit(1, { at: inHours(1) }), edit(2, { at: inHours(5) }));
  const [older, newer] = (await fixture.deliveries()).map(({ id }) => id);

  for (const status of ['pending', 'succeeded']) {
    const story = await operations.story('lamp');
    expect(story.entries.flatMap(({ deliveries }) => deliveries)).toMatchObject([
      { status, replacedBy: newer, nextAttemptAt: null },
      { status: 'pending', scheduledFor: expect.any(Date) },
    ]);
    expect(await page('search?q=lamp')).toMatch(new RegExp(`Replaced.*by <a [^>]*${newer}.*runs at `, 's'));
    expect(await page(`messages/${older}`)).toContain('replaced by a newer one');
    let printed = '';
    const write = jest.spyOn(process.stdout, 'write').mockImplementation((text) => !!(printed += String(text)));
    printStory(story);
    write.mockRestore();
    expect(printed).toMatch(new RegExp(`replaced by ${newer}.*runs at 2`, 's'));
    expect(await operations.show(newer!)).toMatchObject({ blockedBy: null });
    expect(await operations.receiver({ channel: 'handlers', lane: 'reminder' })).toMatchObject({
      waiting: 0,
      failed: 0,
    });
    expect(await operations.failures()).toEqual([]);
    await app.nest.get(DeliveriesTester).drain({ until: '2h' });
  }
});

it('offers Run now instead of a retry once a newer tick has replaced a failed one', async () => {
  const providers = [handlerOf(scheduled('0 0 29 2 *'), { name: 'report' }, () => failed('no_data'))];
  const app = fixture.keep(
    await startDashboardApp(fixture.database.url, { providers, deliveries: { imports: [DeliveriesTestingModule] } }),
  );
  const page = async (path: string) => (await fetch(app.url + path, { headers: { cookie: 'operator=grace' } })).text();
  async function runNow(): Promise<string> {
    const { deliveryId } = await app.nest.get(DeliveryOperations).runNow('report', { actor: 'grace' });
    await app.nest.get(DeliveriesTester).drain();
    return deliveryId;
  }
  const older = await runNow();
  expect(await page(`messages/${older}`)).toContain('Retry now');

  await runNow();
  const shown = await page(`messages/${older}`);
  expect(shown).toMatch(/A newer run has replaced it.*Run now/s);
  expect(shown).not.toMatch(/Retry now|Run before/);
});

it("says what dedupeUntil: 'ended' does, and offers no retry once a newer delivery has the key", async () => {
  const options = { name: 'snapshot', dedupeKey: latestOnly, dedupeUntil: 'ended' } as const;
  const providers = [handlerOf(edited, options, () => failed('no_prices'))];
  const app = fixture.keep(
    await startDashboardApp(fixture.database.url, { providers, deliveries: { imports: [DeliveriesTestingModule] } }),
  );
  const page = async (path: string) => (await fetch(app.url + path, { headers: { cookie: 'operator=grace' } })).text();
  const emit = async () => (await app.nest.get(DeliveryRecorder).emit(edit(1))).deliveries[0]!.id;
  const older = await emit();
  expect(await page('handler?name=snapshot')).toContain('Repeats are ignored until the delivery has ended');
  expect(await page(`messages/${older}`)).toContain('while a transaction that has repeated its dedupeKey is open');
  await app.nest.get(DeliveriesTester).drain();
  expect(await page(`messages/${older}`)).toContain('Retry now');

  const newer = await emit();
  const shown = await page(`messages/${older}`);
  expect(shown).toContain('A newer delivery has taken its dedupeKey');
  expect(shown).toContain(`${newer}">See the newer one`);
  expect(shown).not.toMatch(/Retry now|Run before/);
});

it('finds a tenant and a subject that JavaScript gives as numbers', async () => {
  const app = await fixture.start([handlerOf(edited, { name: 'index', tenant: () => 42 })], noWorkers);
  const { operations } = app;
  const [customer, subject] = [42, 7] as [never, never];
  await record(app, { ...edit(1), subject }, edit(2));
  expect(await operations.count({ customer })).toMatchObject({ count: 2 });
  expect(await operations.preview('cancel', { customer })).toMatchObject({ count: 2 });
  expect(await operations.search(subject, { customer })).toMatchObject([{ kind: 'message' }]);
  expect((await operations.story(subject)).entries).toHaveLength(1);
  await expect(operations.count({ error: 503 as never })).rejects.toThrow('error must be text, not a number');
});

it('finds and counts the deliveries of each tenant, and those of all for their handler', async () => {
  const app = await fixture.start(
    [handlerOf(edited, { name: 'index', tenant }), handlerOf(edited, { name: 'index-2' })],
    noWorkers,
  );
  const { operations } = app;
  const index = { channel: 'handlers', lane: 'index' };
  await record(app, ...editsOf('acme', 4), ...editsOf('acme gmbh', 2), edit(1));
  expect(await operations.receiver(index)).toMatchObject({ waiting: 7 });
  expect(await operations.count({ ...index, status: 'pending' })).toMatchObject({ count: 7 });
  expect(await operations.count({ customer: 'acme' })).toMatchObject({ count: 4 });
  expect((await operations.list({ customer: 'acme gmbh' })).deliveries).toMatchObject(
    Array(2).fill({ customer: 'acme gmbh' }),
  );
  expect((await operations.search('acme')).filter(({ kind }) => kind === 'message')).toMatchObject(
    Array(4).fill({ matched: 'customer' }),
  );
  expect((await operations.story('acme gmbh')).entries).toHaveLength(2);
});

it('sends the newest reminder now, although an older one is scheduled', async () => {
  const app = await fixture.start([handlerOf(edited, { name: 'reminder', latestOnly, delay: '1h' })]);
  await record(app, edit(1), edit(2));
  await app.operations.sendNow({ id: (await fixture.deliveries())[1]!.id }, { actor: 'operator' });
  expect(await fixture.ended()).toMatchObject([{ error: 'replaced' }, { status: 'succeeded', error: null }]);
});
