import type { Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { register } from 'prom-client';
import { useApp } from '../support/fixture';
import { startTestReceiver } from '../support/receiver';
import { until } from '../support/until';
import { curlCommandsIn } from './curl-commands';

// Runs the application and the `curl` commands of the README.

const fixture = useApp({ empty: true });

function setEnvironment(variables: Record<string, string>): void {
  const replaced = jest.replaceProperty(process, 'env', { ...process.env, ...variables });
  fixture.onCleanup(() => replaced.restore());
}

async function serve(module: Type) {
  const app = fixture.keep(await NestFactory.create(module, { logger: false, abortOnError: false }));
  fixture.onCleanup(() => register.clear());
  await app.listen(0, '127.0.0.1');
  return { app, url: await app.getUrl() };
}

it("runs the README's application: a channel, the admin controller and the health check", async () => {
  const warehouse = fixture.keep(await startTestReceiver());
  setEnvironment({ DATABASE_URL: fixture.database.url, WAREHOUSE_URL: warehouse.url, ADMIN_TOKEN: 'secret' });
  // The module reads DATABASE_URL when it is loaded.
  const { url } = await serve((require('./readme/app.module') as typeof import('./readme/app.module')).AppModule);
  const [placeOrder, list, checkHealth] = curlCommandsIn('README.md', url);

  const order = await placeOrder!();
  const [delivery] = await fixture.ended();

  expect(warehouse.arrivals.map(({ headers, body }) => [headers['idempotency-key'], JSON.parse(String(body))])).toEqual(
    [[delivery!.id, { orderId: order.id }]],
  );
  expect(JSON.stringify(await list!())).toMatch(/"channel":"warehouse".*"status":"succeeded"/);
  await until('the application is healthy', async () => (await checkHealth!()).status === 'ok');
  const get = (path: string, token: string) =>
    fetch(`${url}/admin/deliveries/${path}`, { headers: { authorization: `Bearer ${token}` } });
  expect(await (await get(`search?q=${order.id}`, 'secret')).text()).toMatch(/The story of[^]*order_paid/);

  expect((await get('api/deliveries', 'wrong')).status).toBe(403);
  delete process.env.ADMIN_TOKEN;
  expect((await get('api/deliveries', 'undefined')).status).toBe(403);
});
