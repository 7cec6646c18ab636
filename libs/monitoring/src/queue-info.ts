import type { MetricDefinition, Sample } from './metric';

/**
 * Says which queue a process belongs to. Alerts and panels join the other series of the process with it, so those keep
 * their labels.
 */
export const queueInfo: MetricDefinition = {
  name: 'deliveries_queue_info',
  help: 'Always 1. Its labels name the queue of this process, and are the same in all processes of that queue.',
  type: 'gauge',
  aggregator: 'max',
  isOptional: true,
  read: ({ counter: { identity }, queue: { options } }) => {
    if (!identity) return [];
    const inSchema = options.schema === 'deliveries' ? '' : `.${options.schema}`;
    const queue = (options.metrics && options.metrics.queue) || identity.database + inSchema;
    return [{ labels: { queue, queue_id: identity.id }, value: 1 }];
  },
  combine: asOneQueue,
};

/** Queues that share a registry and a prefix also share their series, and a join needs a single partner. */
function asOneQueue(samples: Sample[]): Sample[] {
  if (samples.length < 2) return samples;
  const joined = (label: string): string =>
    [...new Set(samples.map(({ labels }) => labels[label]!))].toSorted().join('+');
  return [{ labels: { queue: joined('queue'), queue_id: joined('queue_id') }, value: 1 }];
}
