import { Module } from '@nestjs/common';
import { ScheduleModule } from '@nestjs/schedule';
import { DeliveriesModule, DeliveryOperations, DeliveryRecorder } from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { Registry } from 'prom-client';
import { runCommand } from '../../support/operators/commands';
import { compileDeliveriesApp } from '../../support/deliveries-app';
import { until } from '../../support/until';
import type { Bus } from '../../support/servers/buses';
import { busChannel, numbered, publish } from './publisher';
import type { BrokerFixture } from './fixture';
import type { Server } from '../../support/servers/brokers';

class Everyone {
  canActivate(): boolean {
    return true;
  }
}

export function testOperators(bus: Bus, fixture: BrokerFixture, server: () => Server): void {
  test('dashboard, commands and metrics name the broker that is down, and the dashboard retries a refused message', async () => {
    const proxy = await fixture.proxy(server());
    proxy.refuse();
    const registry = new Registry();
    const channel = busChannel(() => bus.broker(proxy.url));
    const module = await compileDeliveriesApp(fixture.database.url, [channel], {
      admin: { guards: [Everyone], isOperator: () => true, actor: () => 'ada' },
      metrics: { registry },
      sendTimeout: '20s',
      lease: '30s',
      channels: { bus: { maxAttempts: 1 } },
    });
    const app = module.createNestApplication({ forceCloseConnections: true });
    await app.listen(0, '127.0.0.1');
    fixture.onCleanup(() => app.close());
    const dashboard = `${await app.getUrl()}/admin/deliveries`;
    const page = async (path: string): Promise<string> => (await fetch(`${dashboard}/${path}`)).text();
    const down = `deliveries_broker_down{channel="bus",broker="${bus.name}"}`;

    const [id] = await publish(module.get(DeliveryRecorder), numbered('operated.x', 1));
    await until('the channel is paused', async () => (await module.get(DeliveryOperations).pauses()).length);
    const named = `The broker ${bus.name} at 127.0.0.1:${proxy.port} is unreachable`;
    await until('the dashboard names the broker', async () => (await page('now')).includes(named));
    expect(await registry.metrics()).toContain(`${down} 1`);
    @Module({
      imports: [
        ScheduleModule.forRoot(),
        DeliveriesModule.forRoot({ connection: fixture.database.url, metrics: false }),
        DeliveriesCommandModule.forRoot(),
      ],
      providers: [channel],
    })
    class Commands {}
    const said = await runCommand(['situation'], undefined, Commands);
    expect(said).toMatchObject({ code: 1, stdout: expect.stringContaining(named) });

    proxy.accept();
    const [error] = await fixture.results();
    await until('the metric is reset', async () => (await registry.metrics()).includes(`${down} 0`));
    expect(await page('messages?status=failed')).toContain(error);
    await bus.declare(server(), 'operated');
    const form = await fetch(`${dashboard}/now`);
    const cookie = form.headers.getSetCookie()[0]!.split(';')[0]!;
    const retried = await fetch(`${dashboard}/retry`, {
      method: 'POST',
      headers: { cookie, 'sec-fetch-site': 'same-origin' },
      body: new URLSearchParams({ token: cookie.split('=')[1]!, id: id! }),
      redirect: 'manual',
    });
    expect(retried.status).toBe(303);
    expect(await fixture.results()).toEqual(['succeeded']);
    expect(await bus.take(server(), 'operated')).toMatchObject([{ consumed: { id } }]);
  });
}
