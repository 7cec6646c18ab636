import type { Provider, Type } from '@nestjs/common';
import { BacklogSamples } from './backlog-samples';
import { DatabaseProbe, DeliveriesHealthIndicator } from './health';
import { DeliveriesMetrics } from './metrics';
import { OlderTerminus } from './older-terminus';
import { QueueCounter } from './queue-counter';
import { ReceiverOutages } from './receiver-outages';
import { ReceiverReports } from './receiver-reports';

/** The Nest providers of metrics and health checks. Applications can inject the `exported` ones. */
export const monitoringProviders: { readonly exported: readonly Type[]; readonly internal: readonly Provider[] } = {
  exported: [QueueCounter, DeliveriesMetrics, DeliveriesHealthIndicator],
  internal: [BacklogSamples, ReceiverReports, ReceiverOutages, DatabaseProbe, OlderTerminus],
};
