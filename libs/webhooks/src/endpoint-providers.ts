import { Injectable, type Provider } from '@nestjs/common';
import { deliveriesToken } from '../../deliveries/src';
import { DeliveriesLogger, undiciProblem } from '../../options/src';
import type { OutboundHttp } from '../../outbound-http/src';
import { channelIn, LaneControl, QueueSeam, WakeUps, webhooksChannel } from '../../queue/src';
import { EndpointHealth } from './endpoints/endpoint/endpoint-health';
import { EndpointChannel } from './endpoints/attempt/endpoint.channel';
import { FilteredBacklog } from './endpoints/endpoint/filtered-backlog';
import { FormatExamples } from './endpoints/format/format-examples';
import { Formats } from './endpoints/format/formats';
import { AttemptDetails } from './endpoints/log/attempt-details';
import { AttemptLog } from './endpoints/log/attempt-log';
import { OldMessages } from './endpoints/message/old-messages';
import { TenantTables } from './endpoints/message/tenant-tables';
import { endpointKeyringToken, httpToken, legacyHeadersToken, optionsToken, tenantDatabaseToken } from './core/tokens';
import { Webhooks } from './endpoints/tenant/webhooks';
import { WebhooksFactory } from './webhooks-factory';
import { fromOptions, reachesInternalHosts, requireKeyring, type ResolvedWebhooksOptions } from './webhooks.options';

/**
 * Logs an error at the start if this process sends webhooks and has no usable undici. The process still starts, because
 * its jobs and emails don't need undici.
 */
@Injectable()
class UndiciCheck {
  constructor(seam: QueueSeam) {
    seam.checkAtStart(async () => {
      const problem = undiciProblem();
      if (problem && seam.hasWorkers(webhooksChannel)) {
        new DeliveriesLogger('Webhooks').error(`This process can't send webhooks. ${problem}`);
      }
    });
  }
}

/** Creates the `AttemptDetails`, which decide what is stored about a failed attempt, from the module's options. */
function createAttemptDetails(options: ResolvedWebhooksOptions, { userAgent }: OutboundHttp): AttemptDetails {
  const rules = { responses: options.endpoints.responses, locations: !reachesInternalHosts(options), userAgent };
  return new AttemptDetails(requireKeyring(options.keyring, 'endpoints'), rules);
}

/**
 * Returns the providers that publish messages, manage the endpoints of tenants and send to them.
 *
 * @param deliveries the name of the `DeliveriesModule`
 */
export function endpointProviders(deliveries: string | undefined): Provider[] {
  const channelClass = channelIn(EndpointChannel, deliveries);
  return [
    UndiciCheck,
    AttemptLog,
    FormatExamples,
    FilteredBacklog,
    EndpointHealth,
    channelClass,
    OldMessages,
    TenantTables,
    WebhooksFactory,
    fromOptions(endpointKeyringToken, ({ keyring }) => requireKeyring(keyring, 'endpoints')),
    fromOptions(legacyHeadersToken, ({ endpoints }) => endpoints.legacyHeaders),
    fromOptions(Formats, ({ endpoints }) => new Formats(endpoints.formats, endpoints.defaultFormat)),
    { provide: AttemptDetails, inject: [optionsToken, httpToken], useFactory: createAttemptDetails },
    { provide: tenantDatabaseToken, inject: [QueueSeam], useFactory: (seam: QueueSeam) => seam.connect('webhooks', 2) },
    {
      provide: LaneControl,
      inject: [TenantTables, deliveriesToken(WakeUps, deliveries)],
      useFactory: (tables: TenantTables, wakeUps: WakeUps) => new LaneControl(tables, wakeUps),
    },
    {
      provide: Webhooks,
      inject: [WebhooksFactory],
      useFactory: (factory: WebhooksFactory) => factory.create(channelClass),
    },
  ];
}
