import type { MetricDefinition } from '../../monitoring/src';
import { type EndedSend, handlersChannel, type SendSubscriber } from '../../queue/src';
import { type Handler, sendersOf } from './find-handlers';

type Counts = Record<EndedSend['outcome'], number>;

/** Counts attempts by handler. Only names from the code become labels, never lanes read from the tables. */
export class HandlerMetric implements SendSubscriber, MetricDefinition {
  readonly name = 'deliveries_handler_attempts_total';
  readonly help = 'Attempts of this process by handler and outcome. For handlers of the inbox, also by sender.';
  readonly type = 'counter';
  readonly aggregator = 'sum';
  private readonly counts: ReadonlyMap<string | null, Counts>;

  constructor(private readonly handlers: readonly Handler[]) {
    this.counts = new Map(handlers.map(({ name }) => [name, { succeeded: 0, retried: 0, failed: 0 }]));
  }

  add({ channel, lane, outcome }: EndedSend): void {
    const counts = channel === handlersChannel ? this.counts.get(lane) : undefined;
    if (counts) counts[outcome] += 1;
  }

  async close(): Promise<void> {}

  read(): ReturnType<MetricDefinition['read']> {
    return this.handlers.flatMap((handler) =>
      Object.entries(this.counts.get(handler.name)!).map(([outcome, value]) => ({
        labels: { handler: handler.name, sender: sendersOf(handler).join(), outcome },
        value,
      })),
    );
  }
}
