import type { MetricDefinition } from '../../monitoring/src';
import {
  type EndedSend,
  handlersChannel,
  inboxSenderOf,
  type LocalHandler,
  type SendSubscriber,
} from '../../queue/src';

type Counts = Record<EndedSend['outcome'], number>;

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
  /** An application with only email handlers may use the name, because it had no such metric up to 1.2.0. */
  readonly isOptional: boolean;
  /** By channel and name, since a handler and an email handler may have the same name. */
  private readonly counts = new Map<string, Map<string | undefined, Counts>>();

  constructor(private readonly handlers: readonly LocalHandler[]) {
    this.isOptional = handlers.every(({ channel }) => channel !== handlersChannel);
    for (const { channel, name } of handlers) {
      const ofChannel = this.counts.get(channel) ?? new Map<string | undefined, Counts>();
      this.counts.set(channel, ofChannel.set(name, { succeeded: 0, retried: 0, failed: 0 }));
    }
  }

  add({ channel, handler, outcome }: EndedSend): void {
    const counts = this.counts.get(channel)?.get(handler);
    if (counts) counts[outcome] += 1;
  }

  async close(): Promise<void> {}

  read(): ReturnType<MetricDefinition['read']> {
    return this.handlers.flatMap((handler) =>
      Object.entries(this.counts.get(handler.channel)!.get(handler.name)!).map(([outcome, value]) => ({
        labels: { handler: handler.name, sender: [...new Set(sendersOf(handler))].join(), outcome },
        value,
      })),
    );
  }
}
