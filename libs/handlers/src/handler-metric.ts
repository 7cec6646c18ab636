import type { MetricDefinition } from '../../monitoring/src';
import { type EndedSend, inboxSenderOf, type LocalHandler, type SendSubscriber } from '../../queue/src';

/** A handler's numbers of attempts, by outcome. */
type OutcomeCounts = Record<EndedSend['outcome'], number>;

/** Returns the inbox senders whose messages a handler gets, for the metric's label `sender`. */
const sendersOf = ({ sources }: LocalHandler): string[] =>
  sources.flatMap(({ type, destination }) => (type === null ? (inboxSenderOf(destination) ?? []) : []));

/**
 * Counts attempts by handler, also by email handler. Only names from the code become labels, never lanes read from the
 * tables.
 */
export class HandlerMetric implements SendSubscriber, MetricDefinition {
  readonly name = 'deliveries_handler_attempts_total';
  readonly help = 'Attempts of this process by handler and outcome. For handlers of the inbox, also by sender.';
  readonly type = 'counter';
  readonly aggregator = 'sum';
  /**
   * The attempts of each handler, by channel and then by name, since a handler and an email handler may have the same
   * name.
   */
  private readonly counts = new Map<string, Map<string | undefined, OutcomeCounts>>();

  /** Each handler with its counts of attempts, in the order of the metric's series. */
  private readonly entries: { readonly handler: LocalHandler; readonly counts: OutcomeCounts }[] = [];

  constructor(handlers: readonly LocalHandler[]) {
    for (const handler of handlers) {
      const { channel, name } = handler;
      const counts: OutcomeCounts = { succeeded: 0, retried: 0, failed: 0 };
      const byName = this.counts.get(channel) ?? new Map<string | undefined, OutcomeCounts>();
      this.counts.set(channel, byName.set(name, counts));
      this.entries.push({ handler, counts });
    }
  }

  /** Counts a finished attempt for its handler. */
  add({ channel, handler, outcome }: EndedSend): void {
    const counts = this.counts.get(channel)?.get(handler);
    if (counts) counts[outcome] += 1;
  }

  /** Does nothing, because the counts are only kept in memory. */
  async close(): Promise<void> {}

  /** Returns one sample for each handler and outcome. */
  read(): ReturnType<MetricDefinition['read']> {
    return this.entries.flatMap(({ handler, counts }) =>
      Object.entries(counts).map(([outcome, value]) => ({
        labels: { handler: handler.name, sender: [...new Set(sendersOf(handler))].join(), outcome },
        value,
      })),
    );
  }
}
