// Handlers that would miss their events, or keep the wrong one, are refused.
import { Module } from '@nestjs/common';
import { LazyModuleLoader } from '@nestjs/core';
import { deliveryEvent, HandlerDefinitionError } from 'nest-deliveries';
import { received, WebhookInbox } from 'nest-deliveries/webhooks';
import type { TestOptions } from '../support/deliveries-app';
import { handlerOf, orderPaid, useHandlers } from '../support/handlers/handlers';
import { noWorkers } from '../support/handlers/jobs';
import { asApplication, subscribe } from '../support/handlers/named-applications';
import { until } from '../support/until';
import { startInboxApp } from '../support/webhooks/inbox-app';

const fixture = useHandlers();

it.each(['order.*', '*', '**', 'order_*', '*.paid', 'order.#', 'order.>'])('refuses the wildcard in %s', (type) => {
  expect(() => deliveryEvent(type)).toThrow(HandlerDefinitionError);
  expect(() => deliveryEvent(type)).toThrow(/has a wildcard.*list of events/);
});

it.each(['order#paid', 'draft->sent'])('takes the type %s', (type) => {
  expect(deliveryEvent(type).type).toBe(type);
});

it.each(['stripe', 'github', 'custom'])('refuses latestOnly for the webhooks of %s', async (sender) => {
  const handler = handlerOf([received('orders'), received(sender)], { name: 'billing', latestOnly: () => 'cus_1' });

  await expect(startInboxApp(fixture.database.url, [handler])).rejects.toThrow(
    new RegExp(`"billing".*latestOnly cannot be combined with webhooks from "${sender}".*orderingKey`),
  );
});

describe('a handler in a module of LazyModuleLoader', () => {
  const refunded = deliveryEvent('order_refunded');
  const Crm = handlerOf(orderPaid, { name: 'crm' });

  function load(app: { get(token: typeof LazyModuleLoader): LazyModuleLoader }, ...providers: any[]) {
    @Module({ providers })
    class LazyModule {}
    return app.get(LazyModuleLoader).load(() => LazyModule);
  }

  it.each([
    ['beside other handlers', [Crm]],
    ['as the only handler', []],
  ])('makes its events throw before they are stored, %s', async (_, providers) => {
    const { module, recorder, operations } = await fixture.start(providers);
    await load(module, handlerOf([refunded], { name: 'refunds' }));

    const emitted = recorder.emit(refunded());
    await expect(emitted).rejects.toThrow(HandlerDefinitionError);
    await expect(emitted).rejects.toThrow(/"refunds" \(Provider.handle\) was loaded after startup.*LazyModuleLoader/);
    expect(await fixture.database.query(`SELECT FROM deliveries.events WHERE type = 'order_refunded'`)).toEqual([]);
    await expect(recorder.emit(orderPaid({ orderId: '1' }))).resolves.toBeDefined();
    await until('the situation names it', async () =>
      JSON.stringify(await operations.situation()).includes('Provider was loaded after startup'),
    );
  });

  it('is no mistake if the start has found the same class', async () => {
    const { module, recorder } = await fixture.start([Crm], noWorkers);
    await load(module, Crm);

    expect((await recorder.emit(orderPaid({ orderId: '1' }))).deliveries).toHaveLength(1);
  });

  /** Starts these applications with a handler, and then an API that loads it lazily. The tables remember each name. */
  async function startBeside(name: string, applications: string[], options: TestOptions) {
    const event = deliveryEvent(name);
    const handle = jest.fn();
    const Handler = handlerOf(event, { name }, handle);
    for (const application of applications) await asApplication(application, () => fixture.start([Handler], options));
    const api = await asApplication('api', () => fixture.start([]));
    await load(api.module, Handler);
    return { api, handle, emit: () => api.recorder.emit(event()) };
  }

  it.each([
    ['has subscribed it', 'subscribed', 'api', subscribe],
    ['subscribes it at its first event', 'automatic', 'worker', {}],
  ])('is no mistake if a worker runs it, and %s', async (_, name, worker, options) => {
    const { api, handle, emit } = await startBeside(name, [worker], options);

    await emit();

    await until('the worker has run it', () => handle.mock.calls.length === 1);
    expect(JSON.stringify(await api.operations.situation())).not.toContain('loaded after startup');
  });

  it.each([
    ['an earlier release has had it, so that the worker does not subscribe it', 'moved', ['worker', 'api'], {}],
    ["the worker takes no other application's events", 'private', ['worker'], { handlers: { subscribe: false } }],
  ])('is still refused if %s', async (_, name, applications, options) => {
    const { emit } = await startBeside(name, applications, options);

    await expect(emit()).rejects.toThrow('was loaded after startup');
  });

  it("makes the inbox refuse its sender's messages, instead of ignoring them", async () => {
    const paid = handlerOf(received('orders', 'paid'), { name: 'paid' });
    const app = fixture.keep(await startInboxApp(fixture.database.url, [paid], noWorkers));
    await load(app, handlerOf(received('orders', 'refunded'), { name: 'refunds' }));

    const message = { source: 'orders', id: '1', kind: 'refunded', body: Buffer.from('{}') };
    await expect(app.get(WebhookInbox).store(message)).rejects.toThrow('was loaded after startup');
  });
});
