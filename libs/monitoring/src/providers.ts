import type { Provider, Type } from '@nestjs/common';
import { BacklogSamples } from './reports/backlog-samples';
import { DatabaseCheck, DeliveriesHealthIndicator } from './health/health';
import { DeliveriesMetrics } from './metrics/metrics';
import { OlderTerminus } from './health/older-terminus';
import { QueueCounter } from './counter/queue-counter';
import { ReceiverOutages } from './receivers/receiver-outages';
import { ReceiverReports } from './reports/receiver-reports';

/** The Nest providers of metrics and health checks. Applications can inject the `exported` ones. */
export const monitoringProviders: { readonly exported: readonly Type[]; readonly internal: readonly Provider[] } = {
  exported: [QueueCounter, DeliveriesMetrics, DeliveriesHealthIndicator],
  internal: [BacklogSamples, ReceiverReports, ReceiverOutages, DatabaseCheck, OlderTerminus],
};
