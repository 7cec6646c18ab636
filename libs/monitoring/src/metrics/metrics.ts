// Metrics are computed when they are scraped. prom-client's `observe` and `inc` cost 30 times as much as adding to a
// number. The indexes of pending deliveries include the columns for the gauges, so that counting a million reads from
// the table only what was retried since the last vacuum.
import type * as PromClient from 'prom-client';
import type { Metric, Registry } from 'prom-client';
import { Injectable, type OnApplicationBootstrap, type OnApplicationShutdown, type OnModuleInit } from '@nestjs/common';
import {
  AttemptObserver,
  AttemptTally,
  ChannelRegistry,
  DeliveriesOptionsError,
  DeliveryCleaner,
  DeliveryWorkers,
  KnownHandlers,
  Queue,
  WakeUps,
} from '../../../queue/src';
import { handlerMetrics } from './handler-metrics';
import { HandlerRuns } from './handler-runs';
import type { MetricDefinition, MetricsSource, Sample } from './metric';
import { metricDefinitions } from './metric-definitions';
import { QueueCounter } from '../counter/queue-counter';
import { selectRegistry } from './select-registry';

/** This library's metrics in each registry. A WeakMap, so that unused registries can be garbage-collected. */
const metricsByRegistry = new WeakMap<Registry, Map<string, SharedMetric>>();

/** The result of a metric's `get`. */
type CollectedMetric = Awaited<ReturnType<Metric['get']>>;

/**
 * A metric whose values are read from the applications when the registry is scraped. Applications in one process may
 * share a registry, such as prom-client's default one. Then they share this metric, and the last one to shut down
 * removes it.
 */
class SharedMetric {
  /**
   * The applications that share this metric, each with its definition. The definitions differ if a library adds the
   * metric.
   */
  readonly sources = new Map<MetricsSource, MetricDefinition>();
  readonly help: string;
  readonly type: MetricDefinition['type'];
  /** How the values of several sources are merged: by their sum or their maximum. */
  readonly aggregator: MetricDefinition['aggregator'];
  private readonly combine: MetricDefinition['combine'];

  constructor(
    definition: MetricDefinition,
    /** The name with its prefix. It is not `readonly`, because OpenMetrics registries remove the suffix `_total`. */
    public name: string,
  ) {
    this.help = definition.help;
    this.type = definition.type;
    this.aggregator = definition.aggregator;
    this.combine = definition.combine;
  }

  /** Returns the current samples in prom-client's format. The registry calls it at each scrape. */
  get(): Promise<CollectedMetric> {
    const { name, help, type, aggregator } = this;
    const values = this.samples().map(({ labels, value, suffix }) => ({
      labels: { ...labels },
      value,
      ...(suffix === undefined ? {} : { metricName: name + suffix }),
    }));
    return Promise.resolve({ name, help, type, aggregator, values } as unknown as CollectedMetric);
  }

  /** Called by `registry.resetMetrics()`. The counts belong to the applications, so they are not reset. */
  reset(): void {}

  /** Reads the samples of all applications, and merges those with the same labels. */
  private samples(): Sample[] {
    const merged = new Map<string, Sample>();
    for (const [source, definition] of this.sources) {
      for (const sample of definition.read(source)) {
        const key = JSON.stringify([sample.suffix, sample.labels]);
        const other = merged.get(key);
        const value = other ? this.merge(other.value, sample.value) : sample.value;
        merged.set(key, { ...sample, value });
      }
    }
    const samples = [...merged.values()];
    return this.combine?.(samples) ?? samples;
  }

  /** Combines two applications' values of one series, as the maximum or the sum. */
  private merge(a: number, b: number): number {
    return this.aggregator === 'max' ? Math.max(a, b) : a + b;
  }
}

/**
 * Adds a source to a metric, and registers the metric if this is its first source.
 *
 * @throws DeliveriesOptionsError if the registry has another metric with the same name
 */
function addSource(registry: Registry, definition: MetricDefinition, prefix: string, source: MetricsSource): void {
  const name = prefix + definition.name;
  const metrics = metricsByRegistry.get(registry) ?? new Map<string, SharedMetric>();
  metricsByRegistry.set(registry, metrics);
  let metric = metrics.get(name);
  // `registry.clear()` may have removed the metric.
  if (!metric || registry.getSingleMetric(name) !== (metric as unknown)) {
    if (registry.getSingleMetric(name)) {
      throw new DeliveriesOptionsError(
        `DeliveriesModule: metrics.registry has a metric named "${name}" already, which does not belong to this module. Set metrics.prefix, or rename the other metric.`,
      );
    }
    metric = new SharedMetric(definition, name);
    metrics.set(name, metric);
    registry.registerMetric(metric as unknown as Metric);
  }
  metric.sources.set(source, definition);
}

/** Removes a source from a metric, and the metric itself if it has no other sources. */
function removeSource(registry: Registry, definition: MetricDefinition, prefix: string, source: MetricsSource): void {
  const name = prefix + definition.name;
  const metrics = metricsByRegistry.get(registry);
  if (!metrics) return;
  const metric = metrics.get(name);
  if (!metric?.sources.delete(source) || metric.sources.size > 0) return;
  metrics.delete(name);
  if (registry.getSingleMetric(name) === (metric as unknown)) registry.removeSingleMetric(name);
}

/** Registers this application's metrics with its Prometheus client until the application shuts down. */
@Injectable()
export class DeliveriesMetrics implements OnModuleInit, OnApplicationBootstrap, OnApplicationShutdown {
  /** The metrics that this application has registered, and must remove at shutdown. */
  private readonly registered: MetricDefinition[] = [];

  /** The registry that holds the metrics, or `undefined` if metrics are off. */
  readonly registry: PromClient.Registry | undefined;
  private readonly prefix: string;
  /** This module's services, from which the metrics read their values. */
  private readonly source: MetricsSource;

  constructor(
    private readonly queue: Queue,
    channels: ChannelRegistry,
    tally: AttemptTally,
    observer: AttemptObserver,
    private readonly counter: QueueCounter,
    workers: DeliveryWorkers,
    cleaner: DeliveryCleaner,
    wakeUps: WakeUps,
    private readonly handlers: KnownHandlers,
  ) {
    const { metrics } = queue.options;
    this.registry = selectRegistry(metrics);
    this.prefix = metrics ? (metrics.prefix ?? '') : '';
    this.source = { queue, channels, tally, observer, counter, workers, cleaner, wakeUps, runs: new HandlerRuns() };
  }

  /**
   * Registers the metrics before any worker starts, so that an error here leaves nothing running.
   *
   * @throws DeliveriesOptionsError if the registry has another metric with the same name
   */
  onModuleInit(): void {
    if (!this.registry) return;
    try {
      for (const definition of [...metricDefinitions, ...handlerMetrics]) this.add(definition);
    } catch (error) {
      // Remove the metrics added so far, so that the application can be started again.
      this.onApplicationShutdown();
      throw error;
    }
    if (this.handlers.local.length === 0) return;
    const { observer, runs } = this.source;
    for (const handler of this.handlers.local) runs.track(handler);
    observer.subscribe(runs);
  }

  /**
   * Registers a metric of another library.
   *
   * @returns false if metrics are off
   * @throws DeliveriesOptionsError if the registry has another metric with the same name
   * @internal
   */
  add(definition: MetricDefinition): boolean {
    const { registry } = this;
    if (!registry) return false;
    addSource(registry, definition, this.prefix, this.source);
    this.registered.push(definition);
    return true;
  }

  /** Starts the periodic count of pending deliveries, if metrics are on. */
  onApplicationBootstrap(): void {
    if (this.registry) this.queue.start.afterwards(() => this.counter.start());
  }

  /** Removes this application's metrics from the registry. */
  onApplicationShutdown(): void {
    if (!this.registry) return;
    for (const definition of this.registered.splice(0)) {
      removeSource(this.registry, definition, this.prefix, this.source);
    }
  }
}
