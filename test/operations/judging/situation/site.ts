import { once } from 'node:events';
import { Logger, type Type } from '@nestjs/common';
import { type DeliveryConditions, firstLine, type Situation } from 'nest-deliveries';
import { Registry } from 'prom-client';
import { plainLine } from '../../../../libs/operations/src';
import { QueueState } from '../../../../libs/operations/src/judging/situation/queue-state';
import { isBehind, isPaused, laneHeld, OwnDatabase } from '../../../../libs/queue/src';
import { ProcessReports } from '../../../../libs/queue/src/channels/applications/process-reports';
import { TestClock } from '../../../../libs/testing/src/test-clock';
import { changeAll } from '../../../support/change-all';
import { type DeliveriesApp, startDeliveriesApp, type TestOptions } from '../../../support/deliveries-app';
import { findProgram, isMissing } from '../../../support/find-program';
import { flushReports } from '../../../support/reports';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';
import { spawnTs } from '../../../support/ts-child';
import { until } from '../../../support/until';
import { Prometheus } from '../../../support/monitoring/prometheus';
import { type Crashing, orderPaid, pace } from './application';
import { countAgain } from '../../../support/monitoring/counted';

export const stepMinutes = 4;

const promtool = findProgram('promtool');
const hasPromtool = !isMissing('promtool', promtool, 'the alerts for lost and late work');

function expectToMatch(lines: readonly string[], patterns: readonly RegExp[]): void {
  expect(lines).toEqual(patterns.map((pattern) => expect.stringMatching(pattern)));
}

function expectNoComplaint(complaint: string): void {
  expect(complaint).toBe('');
}

/** An application whose time passes in steps of four minutes. Prometheus scrapes it after each. */
export class Site {
  database!: TestDatabase;
  app!: DeliveriesApp;
  /** Like the command line, it has none of the application's code. */
  outsider!: DeliveriesApp;
  prometheus!: Prometheus;
  registry!: Registry;
  /** The handlers for which a step doesn't wait. */
  stalled: string[] = [];
  minutes = 0;
  private orders = 0;
  private hasWorkers = true;

  async open(): Promise<void> {
    Object.assign(this, { stalled: [], minutes: 0, orders: 0, app: undefined });
    this.prometheus = new Prometheus(stepMinutes);
    this.database = await createTestDatabase();
    await this.database.query(
      'CREATE TABLE orders (id integer, minute integer); CREATE TABLE done (handler text, id integer)',
    );
    this.outsider = await startDeliveriesApp(this.database.url, [], { run: [] });
  }

  async close(): Promise<void> {
    await this.app?.close();
    await this.outsider.close();
    await this.database.drop();
  }

  /** Starts a new process, and then stops the old one. */
  async deploy(providers: Type[], options: TestOptions = {}, poolSize?: number): Promise<void> {
    const old: DeliveriesApp | undefined = this.app;
    [this.registry, this.hasWorkers] = [new Registry(), options.run === undefined];
    const all = { ...pace, metrics: { registry: this.registry }, ...options };
    this.app = await startDeliveriesApp(this.database.url, providers, all, poolSize);
    await old?.close();
    await this.app.cleaner.runOnce();
  }

  /** Orders are numbered from 0. */
  async sell(count: number, { recorder }: DeliveriesApp = this.app): Promise<void> {
    const ids = Array.from({ length: count }, () => this.orders++);
    const events = ids.map((order) => orderPaid({ order }));
    if (count === 0) return;
    await recorder.transaction(async (tx) => {
      await tx.query('INSERT INTO orders SELECT unnest($1::integer[]), $2', [ids, this.minutes]);
      await recorder.record(tx, events);
    });
  }

  /** Starts a worker process, which runs until a handler kills it or nothing is left to do. */
  async startCrashing(crashing: Crashing): Promise<void> {
    const child = spawnTs('test/operations/judging/situation/crashing.child.ts', {
      args: [this.database.url, JSON.stringify(crashing)],
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    const exit = once(child, 'exit');
    await until('it has crashed or is idle', async () => child.signalCode !== null || (await this.isIdle()), 90_000);
    child.kill('SIGKILL');
    await exit;
  }

  /** @param work runs in each step */
  async pass(minutes: number, work?: (step: number) => unknown): Promise<void> {
    for (let step = 0; step < minutes / stepMinutes; step += 1) {
      if (step === 0) await this.catchUp();
      await this.moveClock(stepMinutes);
      await work?.(step);
      await this.catchUp();
      await countAgain(this.app);
      this.prometheus.add({ app: await this.registry.metrics() });
    }
  }

  /** Lets time pass without scrapes. */
  async skip(minutes: number): Promise<void> {
    await this.catchUp();
    await this.moveClock(minutes);
  }

  private async moveClock(minutes: number): Promise<void> {
    // As a live worker would have renewed them.
    const renew = `UPDATE deliveries.deliveries SET lease_expires_at = now() + interval '1 year' WHERE claim_token IS NOT NULL`;
    if (this.hasWorkers) await this.database.query(renew);
    await new TestClock(this.outsider.module.get(OwnDatabase), 'deliveries').advance(minutes * 60_000);
    this.minutes += minutes;
    this.app.workers.wake();
  }

  /** For a stalled handler with a rate limit: waits until it has had its turn in this step. */
  async awaitRun(name: string): Promise<void> {
    const sql = `SELECT FROM deliveries.deliveries WHERE lane = $1 AND run_started_at > now() - interval '1 minute'`;
    await until(`${name} has run`, async () => (await this.database.query(sql, [name])).length > 0);
    // Until a worker has looked at the lane again, the jump of the clock makes that look minutes overdue.
    const overdue = `SELECT FROM deliveries.delivery_lanes WHERE lane = $1 AND look_at < now() - interval '10 s'`;
    await until(`${name} is looked at`, async () => (await this.database.query(overdue, [name])).length === 0);
  }

  async catchUp(): Promise<void> {
    if (this.hasWorkers) await until('the workers are idle', () => this.isIdle(), 60_000);
    await flushReports(this.app.module);
    for (const { module } of [this.app, this.outsider]) {
      // A report looks for mismatches only to log them.
      await module.get(ProcessReports)['queueReport']({ findsMismatches: false });
    }
  }

  async problems({ module, operations }: DeliveriesApp = this.app): Promise<Situation[]> {
    module.get(QueueState).forget();
    const situation = await operations.situation();
    return [situation, ...situation.further];
  }

  async lines(app?: DeliveriesApp): Promise<string[]> {
    return (await this.problems(app)).map((each) => `${each.severity}: ${plainLine(firstLine(each))}`);
  }

  /** The application and the command line must both say this. */
  async expectLines(...lines: RegExp[]): Promise<void> {
    for (const app of [this.app, this.outsider]) {
      expectToMatch(await this.lines(app), lines);
    }
  }

  /** @param labels such as `alertname="DeliveriesWorkLost"` */
  expectAlert(labels: string, fires = true): void {
    this.expectValue(`group(ALERTS{alertstate="firing",${labels}})`, fires ? 1 : undefined);
  }

  expectNoAlertSoFar(): void {
    if (hasPromtool) expectNoComplaint(this.prometheus.differenceTo(promtool!, []));
  }

  expectValue(expression: string, value: number | undefined): void {
    if (hasPromtool) expectNoComplaint(this.prometheus.differenceOf(promtool!, expression, value));
  }

  async change(kind: 'retry' | 'cancel', conditions: DeliveryConditions): Promise<void> {
    await changeAll(this.app.operations, kind, conditions);
  }

  /** The warning and its alert must end. */
  async expectRecovery(): Promise<void> {
    this.stalled = [];
    await this.pass(3 * stepMinutes);
    await this.expectLines(/^ok: /);
    this.expectAlert('alertname=~"DeliveriesWork.*"', false);
  }

  private async isIdle(): Promise<boolean> {
    const busy = `SELECT FROM deliveries.deliveries d
      WHERE d.status = 'pending' AND split_part(d.destination, ' ', 1) <> ALL ($1)
        AND (d.claim_token IS NOT NULL AND d.lease_expires_at > now()
             OR d.due_at <= now() + interval '2 s' AND NOT ${isBehind('deliveries')} AND NOT ${isPaused('deliveries', 'd')}
                AND NOT ${laneHeld('deliveries', 'd.channel', 'd.lane')}) LIMIT 1`;
    return (await this.database.query(busy, [this.stalled])).length === 0;
  }
}

/** A new site for each test. */
export function useSite(): Site {
  const site = new Site();
  jest.setTimeout(240_000);
  beforeAll(() => void jest.spyOn(Logger.prototype, 'error').mockImplementation());
  beforeEach(() => site.open());
  afterEach(() => site.close());
  return site;
}

/** Makes a handler slow by the site's clock: a call ends only when the test allows it. */
export class Turnstile {
  private readonly waiting: (() => void)[] = [];
  private allowed = 0;

  readonly enter = (): Promise<void> =>
    new Promise((resolve) => {
      this.waiting.push(resolve);
      this.allow(0);
    });

  allow(calls: number): void {
    for (this.allowed += calls; this.allowed > 0 && this.waiting.length > 0; this.allowed -= 1) this.waiting.shift()!();
  }

  /** Lets calls through, and waits for the next one. */
  async turn(calls: number): Promise<void> {
    this.allow(calls);
    await until('the next call waits', () => this.waiting.length > 0);
  }
}
