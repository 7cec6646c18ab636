import type { ChildProcess } from 'node:child_process';
import { createHmac, randomBytes, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { Module, type Type } from '@nestjs/common';
import { ScheduleModule } from '@nestjs/schedule';
import { DeliveriesModule, type DeliveryEvent } from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { WebhookInbox, Webhooks } from 'nest-deliveries/webhooks';
import { Registry } from 'prom-client';
import { QueueCounter } from '../../../libs/monitoring/src';
import { describeWebhooks } from '../../../libs/commands/src/describe-webhooks';
import { isBehind, isPaused, OwnDatabase } from '../../../libs/queue/src';
import { ProcessReports } from '../../../libs/queue/src/channels/applications/process-reports';
import { TestClock } from '../../../libs/testing/src/test-clock';
import { type CommandResult, runCommand } from '../../support/operators/commands';
import { startRelay, type TestRelay } from '../../support/servers/relay';
import { type DeliveriesApp, startDeliveriesApp } from '../../support/deliveries-app';
import { flushReports } from '../../support/reports';
import { startTcpProxy, type TcpProxy } from '../../support/tcp-proxy';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { spawnTs } from '../../support/ts-child';
import { until } from '../../support/until';
import { startTestReceiver, type TestReceiver } from '../../support/receiver';
import { Prometheus } from '../../support/monitoring/prometheus';
import { Archive, bugs, orderPaid, type Servers, shopOf, stripeSecret } from './shop';

/**
 * Keeps no connection open. A server that closes an idle one while the next request is on its way would fail that
 * request.
 */
export const fetchOnce = (url: string | URL, init: RequestInit = {}): Promise<Response> =>
  fetch(url, { ...init, headers: { ...(init.headers as Record<string, string>), connection: 'close' } });

const stepMinutes = 2;

const textOf = (html: string): string =>
  html
    .replaceAll(/<(script|style).*?<\/\1>/gs, '')
    .replaceAll(/<\/(p|h\d|li|div|td)>/g, ' ')
    .replaceAll(/<[^>]+>|[\u2066-\u2069]/g, '')
    .replaceAll('&quot;', '"')
    .replaceAll('&#39;', "'")
    .replaceAll(/\s+/g, ' ')
    .trim();

/** A shop with workers in this process, and a web process. One customer, acme, has an ordered endpoint. */
export class Stage {
  database!: TestDatabase;
  receiver!: TestReceiver;
  worker!: DeliveriesApp;
  prometheus!: Prometheus;
  /** The metrics of the worker. */
  registry!: Registry;
  web!: string;
  endpoint!: string;
  rejectsLogin = false;
  /** The secret with which Stripe signs. */
  secret = stripeSecret;
  private relay!: TestRelay;
  private broker!: TcpProxy;
  private child!: ChildProcess;
  private servers!: Servers;
  private hasWorkers = true;
  private orders = 0;

  async open(): Promise<void> {
    this.database = await createTestDatabase();
    this.relay = await startRelay({ onLogin: () => (this.rejectsLogin ? 535 : undefined) });
    this.receiver = await startTestReceiver();
    this.broker = await startTcpProxy({ host: '127.0.0.1', port: this.relay.port });
    this.broker.refuse();
    const keys = `one:${randomBytes(32).toString('base64')}`;
    this.servers = { database: this.database.url, keys, relayPort: this.relay.port, brokerPort: this.broker.port };
    this.child = spawnTs('test/monitoring/incidents/web.ts', {
      args: [JSON.stringify(this.servers)],
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    [this.web] = (await once(this.child, 'message')) as [string];
  }

  async close(): Promise<void> {
    this.child.kill('SIGKILL');
    await this.worker?.close();
    this.receiver.close();
    await Promise.all([this.relay.close(), this.broker.close()]);
    await this.database.drop();
  }

  /** Empties the tables, and repairs everything. */
  async reset(): Promise<void> {
    await this.worker?.close();
    await this.get('catch-up');
    const tables = ['deliveries', 'delivery_attempts', 'delivery_pauses', 'delivery_lanes', 'delivery_receivers']
      .concat('delivery_outages', 'delivery_counts', 'webhook_endpoints', 'webhook_senders', 'delivery_processes')
      .map((table) => `DELETE FROM deliveries.${table}`);
    await this.database.query(tables.join(';'));
    Object.assign(this, { rejectsLogin: false, secret: stripeSecret, orders: 0, worker: undefined });
    Object.assign(bugs, { crm: undefined, ledger: undefined });
    this.receiver.answer(() => 204);
    this.prometheus = new Prometheus(stepMinutes);
    await this.deploy();
    const acme = this.worker.module.get(Webhooks).of('acme');
    this.endpoint = (await acme.create({ url: this.receiver.url, ordered: true })).endpoint.id;
  }

  /**
   * Replaces the worker.
   *
   * @param also further providers
   */
  async deploy({ hasWorkers = true, consumes = false, also = [] as Type[] } = {}): Promise<void> {
    await this.worker?.close();
    const { providers, options } = shopOf(this.servers, consumes);
    [this.registry, this.hasWorkers] = [new Registry(), hasWorkers];
    this.worker = await startDeliveriesApp(this.database.url, [...providers, ...also], {
      ...options,
      metrics: { registry: this.registry },
      ...(hasWorkers ? {} : { run: [] }),
    });
  }

  /** Leaves deliveries for a handler that the next deployment lacks. */
  async removeHandlerAfter(...events: DeliveryEvent[]): Promise<void> {
    await this.deploy({ hasWorkers: false, also: [Archive] });
    await this.record(...events);
    await this.deploy();
  }

  async record(...events: DeliveryEvent[]): Promise<void> {
    const { recorder } = this.worker;
    await recorder.transaction(async (tx) => {
      for (const event of events) await recorder.record(tx, event);
    });
  }

  async postAsStripe(body: object, secret = this.secret): Promise<void> {
    const [text, time] = [JSON.stringify({ id: randomUUID(), ...body }), Math.floor(Date.now() / 1_000)];
    const signature = createHmac('sha256', secret).update(`${time}.${text}`).digest('hex');
    const headers = { 'stripe-signature': `t=${time},v1=${signature}` };
    await (await fetchOnce(`${this.web}/hooks/stripe`, { method: 'POST', headers, body: text })).text();
  }

  /**
   * Three orders, numbered from 1. Each has a payment, two handlers, an email and a webhook. Even and odd ones have an
   * order each.
   */
  async sell(payment: object = { type: 'invoice.paid' }): Promise<void> {
    const { recorder, module } = this.worker;
    for (let nth = 0; nth < 3; nth += 1) {
      const order = (this.orders += 1);
      await this.postAsStripe(payment);
      await recorder.transaction(async (tx) => {
        await recorder.record(tx, orderPaid({ order }));
        const subject = `account ${order % 2}`;
        await module.get(Webhooks).publish(tx, { tenant: 'acme', type: 'order.paid', subject, data: { order } });
      });
    }
  }

  /** Lets 14 minutes pass. Every two minutes, `work` runs and Prometheus scrapes: eight times in all. */
  async quarterOfAnHour(work: (step: number) => Promise<unknown> = () => this.sell()): Promise<void> {
    for (let step = 0; step < 8; step += 1) {
      if (step > 0) await this.advance();
      await work(step);
      await this.catchUp();
      const worker = this.hasWorkers ? await this.registry.metrics() : '';
      this.prometheus.add({ web: await this.get('metrics'), worker });
    }
  }

  /** Waits until the workers have done what they can, and all processes have written and counted it. */
  async catchUp(): Promise<void> {
    const busy = `SELECT FROM deliveries.deliveries d
      WHERE d.status = 'pending' AND (d.claim_token IS NOT NULL
         OR d.due_at <= now() AND d.lane <> 'archive' AND NOT ${isBehind('deliveries')} AND NOT ${isPaused('deliveries', 'd')})`;
    if (this.hasWorkers) {
      await until('the workers are idle', async () => (await this.database.query(busy)).length === 0);
    }
    const { module } = this.worker;
    await flushReports(module);
    await module.get(ProcessReports).report();
    await module.get(WebhookInbox)['states']['loop'].runOnce();
    await this.get('catch-up');
    await module.get(QueueCounter).runOnce();
  }

  async advance(minutes = stepMinutes): Promise<void> {
    // As the probes would have done in that time. Afterwards too, since a probe may have written in between.
    const extendPauses = `UPDATE deliveries.delivery_pauses SET until = now() + interval '1 hour'`;
    await this.database.query(extendPauses);
    await new TestClock(this.worker.module.get(OwnDatabase), 'deliveries').advance(`${minutes}m`);
    await this.database.query(extendPauses);
  }

  async get(path: string): Promise<string> {
    return (await fetchOnce(`${this.web}/${path}`)).text();
  }

  /** The top of the web process's dashboard: severity, first line, buttons, and the other problems. */
  async dashboard(): Promise<string> {
    return textOf(/<section class="card situation">.*?<\/section>/s.exec(await this.get('admin/deliveries/now'))![0]);
  }

  /** The page of acme's endpoint, above its messages. */
  async portal(): Promise<string> {
    const link = new URL(await this.get('portal-link'));
    const list = await fetchOnce(`${this.web}${link.pathname}`);
    const href = new RegExp(`href="([^"]*endpoints/${this.endpoint})"`).exec(await list.text())![1]!;
    return textOf(await (await fetchOnce(new URL(href, list.url))).text());
  }

  /** `npx nest-deliveries situation`, which knows none of the shop's classes. */
  command(...flags: string[]): Promise<CommandResult> {
    @Module({
      imports: [
        ScheduleModule.forRoot(),
        DeliveriesModule.forRoot({ connection: this.database.url, metrics: false }),
        DeliveriesCommandModule.forRoot(),
      ],
      providers: [describeWebhooks],
    })
    class Commands {}
    return runCommand(['situation', ...flags], undefined, Commands);
  }
}
