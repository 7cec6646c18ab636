import { randomUUID } from 'node:crypto';
import type { INestApplication } from '@nestjs/common';
import {
  deliveryEvent,
  type DeliveryHandlerOptions,
  DeliveryOperations,
  DeliveryRecorder,
  DeliveryWorkers,
  retry,
  succeeded,
} from 'nest-deliveries';
import { Charts } from '../../../../libs/operations/src';
import { QueueState } from '../../../../libs/operations/src/judging/situation/queue-state';
import { OwnDatabase } from '../../../../libs/queue/src';
import { ProcessReports } from '../../../../libs/queue/src/channels/applications/process-reports';
import { TestClock } from '../../../../libs/testing/src/test-clock';
import { compileDeliveriesApp, rarePolls, type TestOptions } from '../../../support/deliveries-app';
import { handlerOf } from '../../../support/handlers/handlers';
import { ServedPage } from '../../../support/operators/served-page';
import { flushReports } from '../../../support/reports';
import type { TestDatabase } from '../../../support/test-database';
import { until } from '../../../support/until';
import { type Account, Crm, type Moment } from './crm';

export const accountCreated = deliveryEvent<Account>('account_created', { subject: ({ accountId }) => accountId });

type HandlerOptions = Partial<DeliveryHandlerOptions<Account>>;

export const minuteMs = 60_000;

/** The application of the guide, with real workers. Time passes in whole minutes, by the testing kit's clock. */
export class Incident {
  readonly accounts: (Account & Moment)[] = [];
  crm!: Crm;
  app!: INestApplication;
  /** The address of the dashboard. */
  url!: string;
  /** How far the incident's clock is ahead of the machine's. Stored times are behind it by as much. */
  aheadMs = 0;

  private constructor(
    private readonly database: TestDatabase,
    private readonly handler: HandlerOptions,
    private readonly options: TestOptions,
  ) {}

  static async start(
    database: TestDatabase,
    handler: HandlerOptions = {},
    options: TestOptions = {},
  ): Promise<Incident> {
    const incident = new Incident(database, handler, options);
    incident.crm = await Crm.start(() => incident.now());
    await incident.deploy();
    return incident;
  }

  get operations(): DeliveryOperations {
    return this.app.get(DeliveryOperations);
  }

  now(): number {
    return Date.now() + this.aheadMs;
  }

  async deploy(): Promise<void> {
    const handler = handlerOf(accountCreated, { name: 'crm', ...this.handler }, async (account, { signal }) => {
      const { ok, status } = await fetch(this.crm.url, { method: 'POST', body: JSON.stringify(account), signal });
      return ok ? succeeded() : retry(status);
    });
    const module = await compileDeliveriesApp(this.database.url, [handler], {
      ...rarePolls,
      admin: { guards: [{ canActivate: () => true }], isOperator: () => true, actor: () => 'grace' },
      retry: { first: '1m', max: '1h' },
      sendTimeout: '5m',
      lease: '6m',
      logAttempts: 'none',
      ...this.options,
    });
    this.app = module.createNestApplication({ logger: false, forceCloseConnections: true });
    await this.app.listen(0, '127.0.0.1');
    this.url = `${await this.app.getUrl()}/admin/deliveries/`;
    await this.app.get(ProcessReports).report();
  }

  async close(): Promise<void> {
    this.crm.release();
    await this.app.close();
    this.crm.close();
  }

  /** Creates accounts in one transaction, and returns their ids. */
  async signUp(count: number, tenant: string): Promise<string[]> {
    const accounts = Array.from({ length: count }, () => ({ accountId: randomUUID(), tenant }));
    const recorder = this.app.get(DeliveryRecorder);
    const earliest = this.now();
    await recorder.transaction((tx) =>
      recorder.record(
        tx,
        accounts.map((account) => accountCreated(account)),
      ),
    );
    this.accounts.push(...accounts.map((account) => ({ ...account, earliest, latest: this.now() })));
    return accounts.map(({ accountId }) => accountId);
  }

  /** The accounts that the CRM has not accepted. */
  waiting(): Account[] {
    const accepted = new Set(this.crm.withStatus(204).map(({ accountId }) => accountId));
    return this.accounts.filter(({ accountId }) => !accepted.has(accountId));
  }

  untilWaiting(count: number): Promise<unknown> {
    return until(`at most ${count} accounts wait`, () => this.waiting().length <= count, 60_000);
  }

  untilAllAreTried(): Promise<unknown> {
    const isTried = ({ accountId }: Account): boolean => this.crm.requests.some((each) => each.accountId === accountId);
    return until('the CRM has seen every account', () => this.accounts.every(isTried));
  }

  /** Lets time pass, in which the process stays alive. */
  async pass(minutes: number): Promise<void> {
    const clock = new TestClock(this.app.get(OwnDatabase), 'deliveries');
    // An attempt that spans the jump would not notice it, so the handler pauses meanwhile.
    const handler = { channel: 'handlers', lane: 'crm' };
    await this.operations.pause(handler, { actor: 'clock' });
    await this.observe(async () => undefined);
    await clock.advance(minutes * minuteMs);
    this.aheadMs += minutes * minuteMs;
    await this.app.get(ProcessReports).report();
    await this.operations.resume(handler, { actor: 'clock' });
    this.app.get(DeliveryWorkers).wake();
  }

  /**
   * Reads something while nothing changes. A retry can fall due at any time, so it reads again if the CRM got a request
   * meanwhile. Use the CRM's record before the next `await`.
   */
  async observe<T>(read: () => Promise<T>): Promise<T> {
    const [result] = await until('nothing changes during a reading', async () => {
      const requests = this.crm.requests.length;
      if (!(await this.isSettled(requests))) return undefined;
      await flushReports(this.app);
      for (const request of this.crm.requests.slice(0, requests)) {
        if (request.status !== 'held') request.latest = Math.min(request.latest, this.now());
      }
      this.app.get(QueueState).forget();
      for (const cache of ['cache', 'backlogCache', 'absenceCache'] as const) this.app.get(Charts)[cache].forget();
      const value = await read();
      return (await this.isSettled(requests)) && this.crm.requests.length === requests && ([value] as const);
    });
    return result;
  }

  open(path: string): Promise<ServedPage> {
    return this.observe(() => ServedPage.open(this.url + path));
  }

  /** Whether this many attempts have begun, and all have their outcome except those that the CRM holds. */
  private async isSettled(requests: number): Promise<boolean> {
    const [stored] = await this.database.query<{ attempts: number; running: number }>(
      'SELECT coalesce(sum(attempts), 0)::integer AS attempts, count(claim_token)::integer AS running FROM deliveries.deliveries',
    );
    return stored!.attempts === requests && stored!.running === this.crm.withStatus('held').length;
  }
}
