import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Logger } from '@nestjs/common';
import { lastRelease, spawnRelease } from '../../support/releases/checkout';
import { findProgram, isMissing } from '../../support/find-program';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { spawnTs } from '../../support/ts-child';
import { rulesOfRelease, todaysRules } from '../../support/monitoring/promtool';
import { Prometheus } from '../../support/monitoring/prometheus';
import { PrometheusServer } from './prometheus-server';
import { bugs, orderShipped } from './shop';
import { Stage } from './stage';

// Three services report to one Prometheus: the shop, and billing on today's code and on the last release.
// Billing's worker is down.

interface Billing {
  readonly database: TestDatabase;
  readonly child: ChildProcess;
}

const [promtool, program] = [findProgram('promtool'), findProgram('prometheus')];
const stage = new Stage();
const server = new PrometheusServer();
const services: Billing[] = [];

/** Its deliveries have been due for 20 minutes. */
async function startBilling(start: typeof spawnTs): Promise<Billing> {
  const database = await createTestDatabase();
  const child = start('test/monitoring/incidents/billing.child.ts', {
    args: [database.url],
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  services.push({ database, child });
  await once(child, 'message');
  const earlier = ['due_at', 'waiting_since', 'created_at'].map((time) => `${time} = ${time} - interval '20 minutes'`);
  await database.query(`UPDATE deliveries.deliveries SET ${earlier.join()}`);
  return { database, child };
}

async function metricsOf({ child }: Billing): Promise<string> {
  child.send('metrics');
  return ((await once(child, 'message')) as [string])[0];
}

(isMissing('prometheus', promtool && program, 'the alerts and panels of several services') ? describe.skip : describe)(
  'several services',
  () => {
    let billing: Billing;
    let old: Billing;
    const scrape = async (): Promise<Record<'web' | 'worker' | 'billing' | 'old', string>> => ({
      web: await stage.get('metrics'),
      worker: await stage.registry.metrics(),
      billing: await metricsOf(billing),
      old: await metricsOf(old),
    });

    beforeAll(async () => {
      // Each throw of a handler is logged.
      jest.spyOn(Logger.prototype, 'error').mockImplementation();
      [billing, old] = await Promise.all([
        startBilling(spawnTs),
        startBilling((...given) => spawnRelease(lastRelease, ...given)),
        stage.open(),
      ]);
      await stage.reset();
    }, 120_000);
    afterAll(async () => {
      for (const { child } of services) child.kill('SIGKILL');
      await Promise.all([server.stop(), stage.close(), ...services.map(({ database }) => database.drop())]);
    });

    it('raise the same alerts as alone, each with its name, also for a process of the last release', async () => {
      const [together, alone] = [new Prometheus(2), new Prometheus(2)];
      for (let step = 0; step < 5; step += 1) {
        await stage.sell();
        await stage.catchUp();
        const texts = await scrape();
        together.add(texts);
        alone.add({ billing: texts.billing });
      }
      const firing = 'group by (alertname, queue) (ALERTS{alertstate="firing"})';
      const alerts = (queue: string): string[] =>
        ['DeliveriesNothingAttempted', 'DeliveriesOverdue'].map((name) => `{alertname="${name}",queue="${queue}"}`);
      const named = alerts(billing.database.name);
      expect(together.differenceOfSeries(promtool!, firing, [...named, ...alerts(old.database.name)])).toBe('');
      expect(alone.differenceOfSeries(promtool!, firing, named, todaysRules)).toBe('');
      expect(alone.differenceOfSeries(promtool!, firing, named, rulesOfRelease())).toBe('');
    });

    describe('in a real Prometheus', () => {
      const { panels, templating } = JSON.parse(
        readFileSync(join(__dirname, '../../../docs/observability/grafana-dashboard.json'), 'utf8'),
      ) as {
        panels: {
          title: string;
          type: string;
          gridPos: { y: number };
          fieldConfig?: { defaults: { noValue?: string } };
          targets?: { expr: string; legendFormat: string }[];
        }[];
        templating: { list: { name: string; definition?: string; regex?: string }[] };
      };
      const targets = panels.flatMap(({ title, targets: some = [] }) => some.map((target) => ({ title, ...target })));

      /** As Grafana fills them in, with "All" for every variable but the queue. */
      const filled = (text: string, queue = '.*'): string =>
        text
          .replaceAll('$__rate_interval', '1m')
          .replaceAll('$__range', '6h')
          .replaceAll(/\$(channel|handler|queue_id)/g, '.*')
          .replaceAll('$queue', queue);

      /** By queue, the values of a panel's first query. */
      async function shown(title: string, queue?: string): Promise<Record<string, number[]>> {
        const values: Record<string, number[]> = {};
        for (const { metric, value } of await server.query(
          filled(targets.find((each) => each.title === title)!.expr, queue),
        )) {
          (values[metric.queue ?? ''] ??= []).push(Number(value[1]));
        }
        return values;
      }

      beforeAll(async () => {
        server.texts = await scrape();
        // It takes seconds to begin.
        const started = server.start(program!);
        // So that every panel has something to show.
        bugs.crm = () => true;
        stage.secret = 'whsec_rotated';
        await stage.record(orderShipped({ order: 0 }));
        await stage.quarterOfAnHour();
        await stage.worker.cleaner.runOnce();
        await started;
        server.texts = await scrape();
        await server.scraped();
      }, 120_000);

      it('every rule runs, and the critical alert begins for both that lack a worker', async () => {
        const { groups } = await server.api<{ groups: { rules: { health: string; lastError?: string }[] }[] }>('rules');
        expect(groups[0]!.rules.filter(({ health }) => health !== 'ok')).toEqual([]);
        const pending = await server.query('ALERTS{alertname="DeliveriesNothingAttempted"}');
        expect(new Set(pending.map(({ metric }) => metric.queue))).toEqual(
          new Set([billing.database.name, old.database.name]),
        );
      });

      it('every query of a panel shows the chosen queue and no other, with the labels of its legend', async () => {
        const empty: string[] = [];
        for (const { title, expr, legendFormat } of targets) {
          await server.query(filled(expr));
          const results = await server.query(filled(expr, stage.database.name));
          if (results.length === 0) empty.push(legendFormat);
          expect([title, results.filter(({ metric }) => metric.queue !== stage.database.name)]).toEqual([title, []]);
          const labels = [...legendFormat.matchAll(/\{\{(\w+)\}\}/g)].map(([, label]) => label!);
          const missing = labels.filter((label) => results.length > 0 && !results.some(({ metric }) => metric[label]));
          expect([title, missing]).toEqual([title, []]);
        }
        expect(empty).toEqual([
          expect.stringContaining('checks that took too long'),
          expect.stringContaining('metrics are missing'),
        ]);
      });

      it('counts the processes of a queue together, and keeps queues apart', async () => {
        const [shop, { name }] = [stage.database.name, billing.database];
        const [row] = await stage.database.query(
          `SELECT count(*)::integer FROM deliveries.deliveries WHERE status = 'pending'`,
        );
        expect(await shown('Pending')).toEqual({ [shop]: [row!.count], [name]: [1_200], [old.database.name]: [1_200] });
        expect(await shown('Backlog by handler', name)).toEqual({ [name]: [1_200] });
      });

      /** The values that a variable offers. Grafana applies `regex` to the text of each series of a `query_result`. */
      async function offered(variable: string, queue?: string): Promise<string[]> {
        const { definition, regex } = templating.list.find(({ name }) => name === variable)!;
        const [, series, label] = /^label_values\((.*), (\w+)\)$/.exec(filled(definition!, queue)) ?? [];
        if (series) {
          return server.api(`label/${label}/values?match[]=${encodeURIComponent(series)}`);
        }
        const results = await server.query(/^query_result\((.*)\)$/.exec(filled(definition!, queue))![1]!);
        const texts = results.map(({ metric }) => Object.entries(metric).map(([name, value]) => `${name}="${value}"`));
        return texts.map((text) => new RegExp(regex!.slice(1, -1)).exec(`{${text.join()}} 1 0`)![1]!).toSorted();
      }

      it('offers the channels and handlers of the chosen queue', async () => {
        expect(await offered('queue')).toHaveLength(3);
        expect(await offered('queue_id', billing.database.name)).toHaveLength(1);
        for (const variable of ['channel', 'handler']) {
          const all = await offered(variable);
          const ofBilling = await offered(variable, billing.database.name);
          const ofShop = await offered(variable, stage.database.name);
          expect(ofBilling).toHaveLength(1);
          expect(ofShop.length).toBeGreaterThan(1);
          expect(all).toEqual([...new Set([...ofBilling, ...ofShop])].toSorted());
        }
      });

      it('shows the summary before all graphs', () => {
        const rowsOf = (type: string) => panels.filter((each) => each.type === type).map(({ gridPos }) => gridPos.y);
        expect(Math.max(...rowsOf('stat'))).toBeLessThan(Math.min(...rowsOf('timeseries')));
      });

      // It must be the last test, because it ends the metrics.
      it('says which queue has no metrics any more, and shows no number for it', async () => {
        const [shop, { name }] = [stage.database.name, billing.database];
        const { expr } = targets.find(({ legendFormat }) => legendFormat.includes('metrics are missing')) ?? {};
        const missing = async (queue: string): Promise<(string | undefined)[]> =>
          (await server.query(filled(expr ?? 'vector(0)', queue))).map(({ metric }) => metric.queue);
        expect(await shown('Failed in the last hour', name)).toEqual({ [name]: [0] });
        expect(await missing()).toEqual([]);

        server.texts = { ...server.texts, web: '', worker: '' };
        await server.scraped();
        expect([await missing(), await missing(shop), await missing(name)]).toEqual([[shop], [shop], []]);
        for (const { title, fieldConfig } of panels.filter(({ type }) => type === 'stat')) {
          expect([title, await shown(title, shop)]).toEqual([title, {}]);
          expect([title, fieldConfig!.defaults.noValue]).toEqual([title, expect.stringMatching(/no data|not counted/)]);
        }
        expect(await missing('never scraped')).toEqual([undefined]);
      });
    });
  },
);
