import { type BeforeApplicationShutdown, Injectable, type OnModuleInit } from '@nestjs/common';
import { DeliveriesMetrics, type MetricDefinition, QueueCounter } from '../../../../monitoring/src';
import { ChannelRegistry, Loop } from '../../../../queue/src';
import { withTimeout } from '../../../../utils/src';
import { sumBy } from './lists';
import { QueueState } from './queue-state';
import type { Judgement } from './rules/finding';
import { judge } from './rules/judge';

/** How long shutdown waits for a running refresh of the gauges that export the queue's health findings. */
const stopTimeoutMs = 1_000;

/** Exports the findings of the dashboard's first line, so that alerts and pages can't disagree. */
@Injectable()
export class SituationGauge implements MetricDefinition, OnModuleInit, BeforeApplicationShutdown {
  readonly name = 'deliveries_situation';
  readonly help = "1 for each kind of finding in the dashboard's first line. Use the maximum.";
  readonly type = 'gauge';
  readonly aggregator = 'max';
  /** Refreshes the findings each time that the counter of the metrics has counted the queue. */
  private readonly loop = new Loop(() => this.refresh());
  /** The findings of the last refresh, the worst first. */
  private findings: readonly Judgement[] = [];
  /** The number of checks that timed out in the last refresh. Undefined if the facts could not be read. */
  private omittedCount: number | undefined;
  private readonly omittedChecksGauge: MetricDefinition = {
    name: 'deliveries_checks_omitted',
    help: 'Checks of the first line that took too long, so that findings may be missing.',
    type: 'gauge',
    aggregator: 'max',
    read: () => (this.omittedCount === undefined ? [] : [{ labels: {}, value: this.omittedCount }]),
  };
  private readonly unhandledGauge: MetricDefinition = {
    name: 'deliveries_unhandled',
    help: 'Deliveries that wait for a handler that no process runs. Use the maximum.',
    type: 'gauge',
    aggregator: 'max',
    read: () => {
      const missing = this.findings.filter(({ kind, error }) => kind === 'not_sending' && error === 'missing_handler');
      // Zero is only reported if all checks have run.
      if (missing.length === 0 && this.omittedCount !== 0) return [];
      return [{ labels: {}, value: sumBy(missing, ({ waiting }) => waiting) }];
    },
  };

  constructor(
    private readonly metrics: DeliveriesMetrics,
    private readonly counter: QueueCounter,
    private readonly state: QueueState,
    private readonly channels: ChannelRegistry,
  ) {}

  /** Registers the three gauges and, if that succeeds, has the counter trigger their refresh. */
  onModuleInit(): void {
    if ([this, this.unhandledGauge, this.omittedChecksGauge].every((metric) => this.metrics.add(metric))) {
      this.counter.follower = this.loop;
    }
  }

  /** Stops refreshing the gauges, and waits briefly for a refresh in progress. */
  async beforeApplicationShutdown(): Promise<void> {
    await withTimeout(stopTimeoutMs, this.loop.stop());
  }

  /**
   * Returns one sample for each finding. Receivers may be customers, so they are no label. A channel that this process
   * has closed has no metrics here.
   */
  read(): ReturnType<MetricDefinition['read']> {
    const exported = this.findings.filter(({ channel }) => channel === null || !this.channels.isClosed(channel));
    return exported.map(({ kind, severity, harm, channel, handler, title }) => ({
      labels: {
        kind,
        severity,
        harm: harm ?? '',
        channel: channel ?? '',
        handler: handler ?? '',
        sender: kind === 'sender_fails' ? title! : '',
      },
      value: 1,
    }));
  }

  /**
   * Reads and judges the facts again. If the tables can't be read, this gauge has no samples, like the others. An alert
   * rule watches for that.
   */
  private async refresh(): Promise<void> {
    const { isComplete, backlogs, stuck, troubles } = this.counter;
    const facts = isComplete ? await this.state.load({ backlogs, stuck, troubles }).catch(() => undefined) : undefined;
    const situation = facts && judge(facts);
    this.omittedCount = facts?.omitted.length;
    this.findings = situation ? [situation, ...situation.further] : [];
  }
}
