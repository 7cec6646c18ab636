import { Controller, Get, Inject, Logger } from '@nestjs/common';
import { ModuleRef } from '@nestjs/core';
import { DeliveriesHealthIndicator } from 'nest-deliveries';
import { WebhookPortal, WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { WebhookInbox } from 'nest-deliveries/webhooks';
import { Registry } from 'prom-client';
import { QueueCounter } from '../../../libs/monitoring/src';
import { QueueState } from '../../../libs/operations/src/judging/situation/queue-state';
import { ProcessReports } from '../../../libs/queue/src/channels/applications/process-reports';
import { compileDeliveriesApp } from '../../support/deliveries-app';
import { type Servers, shopOf } from './shop';

// The shop's web process. It has no workers, and serves the dashboard, the portal, the inbox and metrics.

const registry = new Registry();

class Everyone {
  canActivate(): boolean {
    return true;
  }
}

@Controller()
class Probes {
  constructor(@Inject(ModuleRef) private readonly modules: ModuleRef) {}

  /** Does what timers do within half a minute. */
  @Get('catch-up')
  async catchUp(): Promise<void> {
    const states = this.modules.get(WebhookInbox, { strict: false })['states'];
    await this.modules.get(ProcessReports, { strict: false }).report();
    // The first call may join a pass that began earlier.
    for (const loop of [states['loop'], this.modules.get(QueueCounter, { strict: false })]) {
      await loop.runOnce();
      await loop.runOnce();
    }
    this.modules.get(QueueState, { strict: false }).forget();
  }

  @Get('metrics')
  metrics(): Promise<string> {
    return registry.metrics();
  }

  @Get('ready')
  ready(): Promise<object> {
    return this.modules.get(DeliveriesHealthIndicator, { strict: false }).readiness();
  }

  @Get('portal-link')
  portalLink(): string {
    return this.modules.get(WebhookPortal, { strict: false }).link({ tenant: 'acme' });
  }
}

async function main(): Promise<void> {
  const servers = JSON.parse(process.argv[2]!) as Servers;
  const { providers, options } = shopOf(servers);
  const module = await compileDeliveriesApp(servers.database, providers, {
    ...options,
    run: [],
    health: { maxPendingAge: '10m', timeout: '20s' },
    metrics: { registry },
    admin: { guards: [Everyone], isOperator: () => true, actor: () => 'ada' },
    imports: [...options.imports, WebhookPortalModule.forRoot({ name: 'The Shop', baseUrl: 'http://127.0.0.1' })],
    controllers: [Probes],
  });
  Logger.overrideLogger(false);
  const app = module.createNestApplication();
  await app.listen(0, '127.0.0.1');
  process.send!(await app.getUrl());
}

void main();
