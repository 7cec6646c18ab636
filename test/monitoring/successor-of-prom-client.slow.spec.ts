import * as successor from '@prometheus-io/client';
import { DeliveriesMetrics, type DeliveriesOptions } from 'nest-deliveries';
import { handlerOf, orderPaid, useHandlers } from '../support/handlers/handlers';
import { record } from '../support/fixture';
import { until } from '../support/until';

const fixture = useHandlers();
const succeededOnce = 'deliveries_attempts_total{channel="handlers",outcome="succeeded"} 1';

function failToLoad(name: string, error: Error): void {
  jest.doMock(name, () => {
    throw error;
  });
}

const uninstallPromClient = (): void =>
  failToLoad('prom-client', Object.assign(new Error("Cannot find module 'prom-client'"), { code: 'MODULE_NOT_FOUND' }));

async function handleOneEvent(metrics?: DeliveriesOptions['metrics']): Promise<DeliveriesMetrics> {
  const app = await fixture.start([handlerOf(orderPaid, { name: 'invoice' })], { metrics });
  await record(app, orderPaid({ orderId: '1' }));
  await fixture.ended();
  return app.module.get(DeliveriesMetrics);
}

/** Reads the lines of a registry. An attempt is counted only after its outcome shows in the table. */
async function linesAfterSuccess(registry: successor.Registry): Promise<string[]> {
  await until('a success is counted', async () => /outcome="succeeded"} [1-9]/.test(await registry.metrics()));
  return (await registry.metrics()).split('\n');
}

afterEach(() => {
  jest.dontMock('prom-client').dontMock('@prometheus-io/client');
  successor.register.clear();
});

it.each([
  [undefined, ''],
  [{ prefix: 'shop_' }, 'shop_'],
])('without prom-client, its global registry gets the metrics of the option %j', async (metrics, prefix) => {
  uninstallPromClient();
  await handleOneEvent(metrics);
  expect(await linesAfterSuccess(successor.register)).toContain(prefix + succeededOnce);
});

it('a registry of it can be passed', async () => {
  const registry = new successor.Registry();
  await handleOneEvent({ registry });
  expect(await linesAfterSuccess(registry)).toContain(succeededOnce);
});

it('beside prom-client, the metrics stay in the registry of prom-client', async () => {
  const { registry } = await handleOneEvent();
  expect(registry).toBe(require('prom-client').register);
  expect(successor.register.getMetricsAsArray()).toEqual([]);
});

it('fails at startup if the application has a metric with one of our names, which it keeps', async () => {
  uninstallPromClient();
  const own = new successor.Gauge({ name: 'deliveries_pending', help: 'Parcels' });
  await expect(handleOneEvent()).rejects.toThrow('has a metric named "deliveries_pending" already');
  expect(successor.register.getMetricsAsArray()).toEqual([own]);
});

it('an application that never asked for metrics still starts if the package fails to load', async () => {
  const emitWarning = jest.spyOn(process, 'emitWarning').mockImplementation(() => {});
  fixture.onCleanup(() => emitWarning.mockRestore());
  uninstallPromClient();
  failToLoad('@prometheus-io/client', new SyntaxError('Unexpected token'));
  expect((await handleOneEvent()).registry).toBeUndefined();
  expect(emitWarning.mock.calls).toEqual([[expect.stringMatching(/@prometheus-io\/client.*Unexpected token/)]]);
});
