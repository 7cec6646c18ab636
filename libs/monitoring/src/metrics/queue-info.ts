// A process names its queue in one series, `deliveries_queue_info`, because a new label on the others would break
// users' queries. The id comes from the catalogs, since processes may reach one database through different hosts. A new
// metric needs a recording rule before an alert can use it, and the same join in each panel.
import type { MetricDefinition, Sample } from './metric';

/**
 * The metric that names the queue of a process. Alerts and panels join the process's other series with it, so those
 * need no further label.
 */
export const queueInfo: MetricDefinition = {
  name: 'deliveries_queue_info',
  help: 'Always 1. Its labels name the queue of this process, and are the same in all processes of that queue.',
  type: 'gauge',
  aggregator: 'max',
  read: ({ counter: { identity }, queue: { options } }) => {
    if (!identity) return [];
    const inSchema = options.schema === 'deliveries' ? '' : `.${options.schema}`;
    const queue = (options.metrics && options.metrics.queue) || identity.database + inSchema;
    return [{ labels: { queue, queue_id: identity.id }, value: 1 }];
  },
  combine: mergeQueueInfoSamples,
};

/**
 * Merges the series of `deliveries_queue_info` into one, with labels such as `a+b`. Queues that share a registry and a
 * prefix also share their other series, and a PromQL join needs a single series to match.
 */
function mergeQueueInfoSamples(samples: Sample[]): Sample[] {
  if (samples.length < 2) return samples;
  const joined = (label: string): string =>
    [...new Set(samples.map(({ labels }) => labels[label]!))].toSorted().join('+');
  return [{ labels: { queue: joined('queue'), queue_id: joined('queue_id') }, value: 1 }];
}
