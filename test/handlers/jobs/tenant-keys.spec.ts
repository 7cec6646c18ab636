// Two shops can each have an order 1001.
import { HandlerDefinitionError } from 'nest-deliveries';
import { record } from '../../support/fixture';
import { handlerOf, useHandlers } from '../../support/handlers/handlers';
import { type Edit, edit, edited, latestOnly as byId, noWorkers, sendAll, tenant } from '../../support/handlers/jobs';

const fixture = useHandlers();

it.each<[object, string]>([
  [{ tenant, dedupeKey: byId }, "tenant with dedupeKey needs keys. Write keys: 'perTenant'"],
  [{ tenant, latestOnly: byId }, "tenant with latestOnly needs keys. Write keys: 'perTenant'"],
  [{ tenant, orderingKey: byId, keys: 'perTenant' }, 'keys is only for a handler with a tenant function and'],
  [{ dedupeKey: byId, keys: 'perTenant' }, 'keys is only for a handler with a tenant function and'],
])('does not start with %j: %s', async (options, message) => {
  const start = fixture.start([handlerOf(edited, { name: 'index', ...options })]);
  await expect(start).rejects.toThrow(HandlerDefinitionError);
  await expect(start).rejects.toThrow(message);
});

describe('keys', () => {
  const optionsByName = {
    'first-per-tenant': { dedupeKey: byId, keys: 'perTenant' },
    'pending-per-tenant': { dedupeKey: byId, dedupeUntil: 'ended', keys: 'perTenant' },
    'newest-per-tenant': { latestOnly: byId, keys: 'perTenant' },
    'first-shared': { dedupeKey: byId, keys: 'shared' },
    'newest-shared': { latestOnly: byId, keys: 'shared' },
    ordered: { dedupeKey: byId, orderingKey: byId, keys: 'perTenant' },
  } as const;
  let ran: Record<string, number[]>;
  const app = fixture.share(() => {
    const handlers = Object.entries(optionsByName).map(([name, options]) =>
      handlerOf<Edit>(edited, { name, tenant, ...options }, ({ version }) => (ran[name] ??= []).push(version)),
    );
    return fixture.start(handlers, noWorkers);
  });

  async function versionsRun(...edits: Partial<Edit>[]): Promise<Record<string, number[]>> {
    ran = {};
    for (const [version, fields] of edits.entries()) await record(app(), edit(version, fields));
    await sendAll(app());
    return Object.fromEntries(
      Object.entries(ran).map(([name, versions]) => [name, versions.toSorted((a, b) => a - b)]),
    );
  }

  it.each([
    ['a number', '1001'],
    ['a text that is stored as a digest', 'x'.repeat(300)],
  ])('keeps apart or shares the key of two tenants, and of events without one: %s', async (_, id) => {
    const shops = ['acme', 'globex', undefined];

    expect(await versionsRun(...[...shops, ...shops].map((shop) => ({ id, shop })))).toEqual({
      'first-per-tenant': [0, 1, 2],
      'pending-per-tenant': [0, 1, 2],
      'newest-per-tenant': [3, 4, 5],
      'first-shared': [0],
      'newest-shared': [5],
      ordered: [0, 1, 2],
    });
  });

  it("can't mistake a part of the tenant for a part of the key", async () => {
    const edits = [{ shop: 'a/b', id: 'c' }, { shop: 'a', id: 'b/c' }, { id: 'a/b/c' }];
    expect(await versionsRun(...edits)).toMatchObject({
      'first-per-tenant': [0, 1, 2],
      'newest-per-tenant': [0, 1, 2],
    });
  });

  it('leaves ordering keys shared', async () => {
    await versionsRun({ shop: 'acme' }, { shop: 'globex' });
    const keys = (await fixture.rows(`lane = 'ordered'`)).map(({ ordering_key }) => ordering_key);
    expect(keys).toEqual(['ordered/lamp', 'ordered/lamp']);
  });

  it("lets waitFor show each shop its own payload, and operators see the handler's key", async () => {
    await app().recorder.emit(edit(1, { shop: 'acme' }));
    const { eventId } = await app().recorder.emit({ ...edit(2, { shop: 'globex' }), subject: 'globex' });

    const job = await app().operations.waitFor(eventId, 'first-per-tenant', { timeout: 0 });
    expect(job.payload).toMatchObject({ shop: 'globex' });
    const names = await fixture.database.query(
      `SELECT DISTINCT s.name FROM deliveries.delivery_subjects s WHERE s.event_id = $1 AND s.kind = 'ordering_key'`,
      [eventId],
    );
    expect(names).toEqual([{ name: 'lamp' }]);
  });
});
