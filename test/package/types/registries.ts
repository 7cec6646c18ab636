// types.extended.spec.ts compiles this file: the option `metrics` takes a registry of either Prometheus client.
import * as successor from '@prometheus-io/client';
import type { DeliveriesMetrics, MetricsOptions } from 'nest-deliveries';
import { Counter, type OpenMetricsContentType, register, Registry } from 'prom-client';

export const accepted: MetricsOptions[] = [
  { registry: register },
  { registry: new Registry<OpenMetricsContentType>() },
  { registry: successor.register },
  { registry: new successor.Registry() },
  // @ts-expect-error -- not a registry
  { registry: { metrics: () => Promise.resolve('') } },
];

// What programs read is still a registry of prom-client.
export function read(options: Required<MetricsOptions>, metrics: DeliveriesMetrics) {
  const registries: Registry[] = [options.registry, metrics.registry!];
  const names = options.registry.getMetricsAsArray().map(({ name }) => name);
  return [names, new Counter({ name: 'orders', help: 'Orders', registers: registries })];
}
