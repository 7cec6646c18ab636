// Handlers that would miss their events, or keep the wrong one, are refused.
import { Module } from '@nestjs/common';
import { LazyModuleLoader } from '@nestjs/core';
import { deliveryEvent, HandlerDefinitionError } from 'nest-deliveries';
import { received, WebhookInbox } from 'nest-deliveries/webhooks';
import { handlerOf, orderPaid, useHandlers } from '../support/handlers/handlers';
import { noWorkers } from '../support/handlers/jobs';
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

  it("makes the inbox refuse its sender's messages, instead of ignoring them", async () => {
    const paid = handlerOf(received('orders', 'paid'), { name: 'paid' });
    const app = fixture.keep(await startInboxApp(fixture.database.url, [paid], noWorkers));
    await load(app, handlerOf(received('orders', 'refunded'), { name: 'refunds' }));

    const message = { source: 'orders', id: '1', kind: 'refunded', body: Buffer.from('{}') };
    await expect(app.get(WebhookInbox).store(message)).rejects.toThrow('was loaded after startup');
  });
});
