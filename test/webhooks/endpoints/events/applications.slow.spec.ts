import { randomUUID } from 'node:crypto';
import { DeliveryChannel, type DeliveryEvent, deliveryEvent, succeeded } from 'nest-deliveries';
import { handlerOf } from '../../../support/handlers/handlers';
import { asApplication, report, subscribe, useApplications } from '../../../support/handlers/named-applications';
import { until } from '../../../support/until';
import { grantsOf } from '../../../support/documented-grants';
import { countRoundTrips } from '../../../support/database/round-trips';
import { SenderApp, type SenderAppOptions } from '../../../support/webhooks/sender-app';
import { allEvents, type Heard, listener, oneRetry, storedEventsSql } from './support';

const fixture = useApplications();
const { database } = fixture;

const startApi = async (options: SenderAppOptions = {}, url = database.url): Promise<SenderApp> =>
  fixture.keep(await asApplication('api', () => SenderApp.start(url, { deliveries: oneRetry, ...options })));

/** Causes each of the four events once, and returns the tenant. */
async function causeAllEvents(sender: SenderApp): Promise<string> {
  const { own, id, receiver, publish, stateOf, tenant } = await sender.customer();
  await own.update(id, { description: 'Changed' });
  receiver.answer(() => 400);
  const message = await publish();
  await sender.tester.drain({ until: '2m' });
  expect(await stateOf(message)).toMatchObject({ state: 'failed' });
  await own.remove(id);
  await sender.tester.drain();
  return tenant;
}

const inOrder = ['endpoint_created', 'endpoint_changed', 'message_failed', 'endpoint_removed'].map((type) => ({
  event: `webhook_${type}`,
}));

function catchAllChannel(types: string[]) {
  @DeliveryChannel({ name: 'everything', maxAge: '1d' })
  class Everything {
    deliveries({ type }: DeliveryEvent) {
      types.push(type);
      return [];
    }

    send() {
      return Promise.resolve(succeeded());
    }
  }
  return Everything;
}

it('reaches a worker that has just subscribed and is down, and stops after unsubscribe', async () => {
  const api = await startApi();
  const heard: Heard[] = [];
  const handlers = [listener(heard, { orderingKey: ({ tenant }) => tenant })];
  await (await fixture.start('worker', handlers, subscribe)).close();

  await causeAllEvents(api);
  const worker = await fixture.start('worker', handlers, subscribe);
  await fixture.ended();
  expect(heard).toMatchObject(inOrder);

  await worker.close();
  await api.operations.unsubscribe('listener', { actor: 'operator' });
  await causeAllEvents(api);
  expect(await database.query(storedEventsSql)).toHaveLength(4);
});

it('runs a handler that both applications have once, and gives nothing to a channel that takes every event', async () => {
  const heard: Heard[] = [];
  const types: string[] = [];
  await (await fixture.start('worker', [listener(heard)], subscribe)).close();
  const api = await startApi({ providers: [listener(heard), catchAllChannel(types)] });

  await causeAllEvents(api);

  expect(heard).toMatchObject(inOrder);
  expect(types).toEqual([]);
});

it('records nothing for a worker that has not subscribed, and sends no further statement for a failure', async () => {
  await fixture.start('worker', [listener([])]);
  const proxy = fixture.keep(await countRoundTrips(database.url));
  const api = await startApi({}, proxy.url);
  const { receiver, publish } = await api.customer();
  receiver.answer(() => 400);
  await publish();

  const { sent, result } = await proxy.of(() => api.tester.drain({ until: '2m' }));

  expect(result).toHaveLength(2);
  expect(await fixture.deliveries()).toMatchObject([{ status: 'failed' }]);
  expect(sent).not.toMatch(/is_wanted|deliveries_handlers/);
  expect(await database.query(storedEventsSql)).toEqual([]);
});

describe("an application's own events of these types", () => {
  const ownEvents = allEvents.map(({ type }) => deliveryEvent<{ tenant: string; note: string }>(type));

  it("are all that its handlers get, and outlive a tenant's erasure", async () => {
    const notes: string[] = [];
    const ownHandler = (name: string) => handlerOf(ownEvents, { name }, ({ note }) => void notes.push(note));
    await fixture.start('worker', [ownHandler('subscribed')], subscribe);
    const api = await startApi({ providers: [ownHandler('local')] });
    await report({ module: api.app } as never);

    const tenant = await causeAllEvents(api);
    await api.tester.recorder.emit(ownEvents.map((event) => event({ tenant, note: 'mine' })));
    await api.webhooks.forget(tenant);
    await until('all are handled', async () => {
      await api.tester.drain();
      return (await fixture.rows(`status = 'pending'`)).length === 0;
    });

    expect(notes).toEqual(Array(8).fill('mine'));
    expect(await database.query(storedEventsSql)).toMatchObject(Array(4).fill({ payload: { note: 'mine' } }));
  });

  it("cannot be handled beside the package's", async () => {
    const both = [listener([]), handlerOf(ownEvents[0]!, { name: 'mine' })];

    await expect(fixture.start('api', both)).rejects.toThrow(/"listener".*"webhook_endpoint_created".*"mine"/);
  });
});

it('works with the documented rights', async () => {
  const role = `events_${randomUUID().slice(0, 8)}`;
  await database.query(
    [`CREATE ROLE ${role} LOGIN PASSWORD 'secret'`, ...grantsOf('rights', 'application', role)].join(';'),
  );
  fixture.onCleanup(() => database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
  const heard: Heard[] = [];
  const url = Object.assign(new URL(database.url), { username: role, password: 'secret' }).href;
  const api = await startApi({ providers: [listener(heard)], workers: true, deliveries: { migrate: false } }, url);
  const fail = async (): Promise<string> => {
    const { receiver, publish, tenant } = await api.customer();
    receiver.answer(() => 410);
    await publish();
    await fixture.ended();
    return tenant;
  };

  await api.webhooks.forget(await fail());
  expect(heard).toHaveLength(2);
  expect(await database.query(storedEventsSql)).toMatchObject([{ type: 'webhook_endpoint_disabled' }]);
});
