import { randomBytes, randomUUID } from 'node:crypto';
import { migrationScript } from 'nest-deliveries/migrations';
import { Client } from 'pg';
import { migrationSteps } from '../../../migrations/deliveries/steps';
import { OperationRunner } from '../../../libs/operations/src/changing/background/operation-runner';
import { checkBacklogSql } from '../../../libs/queue/src/upkeep/incoming/backlog.sql';
import { transactionSettingsSql } from '../../../libs/queue/src/database/connections/worker-settings';
import { keepNewestSql } from '../../../libs/queue/src/upkeep/incoming/outdated.sql';
import { backlogFrontSql, waitingHandlersSql } from '../../../libs/queue/src/upkeep/incoming/prepare.sql';
import { applyPurgesSql } from '../../../libs/queue/src/upkeep/incoming/purges.sql';
import { factsSql } from '../../../libs/queue/src/channels/applications/mismatches.sql';
import { OwnDatabase } from '../../../libs/queue/src';
import { handlerOf, orderPaid, orders } from '../../support/handlers/handlers';
import { grantsOf } from '../../support/documented-grants';
import { record } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { subscribe, useApplications } from '../../support/handlers/named-applications';

const fixture = useApplications();
const crm = handlerOf(orderPaid, { name: 'crm' });

/** The names, or else the texts, of the statements that any connection sends during `work`. */
async function statementsOf(work: (sent: () => string[]) => Promise<unknown>): Promise<string[]> {
  const spy = jest.spyOn(Client.prototype, 'query');
  const sent = () => spy.mock.calls.map(([query]: any[]) => String(query.name ?? query.text ?? query));
  await work(sent);
  const all = sent();
  spy.mockRestore();
  return all;
}

describe.each([
  ['without subscriptions', [crm], {}],
  ['for a subscriber', [], subscribe],
])('recording %s', (_, handlers, options) => {
  async function start() {
    await (await fixture.start('worker', [crm], options)).close();
    return fixture.start('api', handlers, { workers: 0, listen: false, runsOperations: false });
  }

  it('takes one statement', async () => {
    const api = await start();
    await record(api, ...orders(1));
    const sent = await statementsOf(() => api.dataSource.transaction((tx) => api.recorder.record(tx, orders(1))));
    expect(sent).toEqual(['START TRANSACTION', expect.any(String), 'COMMIT']);
  });

  it('causes no serialization failures', async () => {
    const api = await start();
    for (let round = 0; round < 5; round += 1) {
      const recorded = Array.from({ length: 8 }, gate);
      const overlapping = recorded.map(({ open }) =>
        api.dataSource.transaction('SERIALIZABLE', async (tx) => {
          await api.recorder.record(tx, orders(2)).finally(open);
          await Promise.all(recorded.map(({ passed }) => passed));
        }),
      );
      await Promise.all(overlapping);
    }
    expect(await fixture.rows()).toHaveLength(80);
  });
});

it('24 polls for operations and their two reports take 31 round trips in production', async () => {
  jest.replaceProperty(process, 'env', { ...process.env, NODE_ENV: 'production' });
  const app = await fixture.start('worker', [crm], { ...subscribe, workers: 0 });
  const runner = app.module.get(OperationRunner);
  // The test polls instead of the timer.
  await runner.beforeApplicationShutdown();
  const poll = () => runner['msUntilNextStep']();
  const plain = await statementsOf(poll);
  let now = performance.now();
  jest.spyOn(performance, 'now').mockImplementation(() => now);
  const sent = await statementsOf(async () => {
    for (let polls = 0; polls < 24; polls += 1) {
      now += 5_001;
      await poll();
    }
  });
  expect(sent.filter((text) => text.includes('report_process'))).toHaveLength(2);
  expect(plain).toHaveLength(1);
  expect(sent).toHaveLength(31);
});

it('an idle subscriber looks for incoming deliveries in the statement of its poll', async () => {
  const spy = jest.spyOn(Client.prototype, 'query');
  const sent = (name: string) => spy.mock.calls.map(([query]: any[]) => query).filter((query) => query.name === name);
  await fixture.start('worker', [crm], { ...subscribe, listen: false });
  await until('it has polled often', () => sent('deliveries_waiting').length > 10);
  expect(sent('deliveries_waiting').at(-1).values).toEqual([['handlers', 'handlers.incoming']]);
  expect(sent('deliveries_incoming')).toHaveLength(1);
});

it.each([
  ['without subscriptions is not checked for a backlog', {}, 0],
  ['of a subscriber is checked with one statement', subscribe, 1],
])('a latestOnly handler %s', async (_, options, checks) => {
  const index = handlerOf(orderPaid, { name: 'index', latestOnly: ({ orderId }) => orderId });
  await record(await fixture.start('api', [index], { workers: 0 }), ...orders(1));
  const sent = await statementsOf(async () => {
    await fixture.start('worker', [index], { ...options, listen: false });
    await fixture.reach(1);
  });
  expect(sent.filter((name) => name === 'deliveries_backlog')).toHaveLength(checks);
  expect(sent.filter((name) => name === 'deliveries_incoming')).toHaveLength(1);
});

it('preparing and looking for mismatches read about as much of a long backlog as of a short one', async () => {
  await (await fixture.start('worker', [crm], subscribe)).close();
  const api = await fixture.start('api');
  const statements: [string, unknown[]][] = [
    [waitingHandlersSql('deliveries'), [['handlers'], ['crm']]],
    [backlogFrontSql.text('deliveries'), ['handlers', 'crm', 100, [], true]],
    [checkBacklogSql.text('deliveries'), ['handlers', 'crm', ['crm (order_paid)'], [randomUUID()], [0]]],
    [factsSql('deliveries'), []],
  ];
  const buffers = () =>
    api.module.get(OwnDatabase).transaction(async (run) => {
      await run('SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off; SET LOCAL jit = off');
      const counts: number[] = [];
      for (const [text, values] of statements) {
        const [row] = await run<any>(`EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) ${text}`, values);
        const { Plan: plan } = row['QUERY PLAN'][0];
        counts.push(plan['Shared Hit Blocks'] + plan['Shared Read Blocks']);
      }
      return counts;
    });
  await record(api, ...orders(600));
  const short = await buffers();
  await record(api, ...orders(6_000));
  for (const [index, long] of (await buffers()).entries()) expect(long).toBeLessThan(1.5 * short[index]! + 10);
});

it('preparing a latestOnly event reads only its own key', async () => {
  const index = handlerOf(orderPaid, {
    name: 'index',
    latestOnly: ({ orderId }) => orderId,
    recipient: () => 'ada',
    delay: '1h',
  });
  const worker = await fixture.start('worker', [index], { ...subscribe, workers: 0 });
  await record(worker, ...orders(300));
  await worker.workers.sendDue();
  const ids = (await fixture.rows()).slice(0, 10).map(({ id }) => id);
  const read = await worker.module.get(OwnDatabase).transaction(async (run) => {
    await run(`SELECT ${transactionSettingsSql}, deliveries.note_purge('handlers', '"ada"')`);
    await run(keepNewestSql.text('deliveries'), ['handlers', ids, ids.map(() => '9000000000000000'), true, true]);
    await run(applyPurgesSql.text('deliveries'), ['handlers', ids, []]);
    return run<{ keys: number }>(
      `SELECT pg_stat_get_xact_tuples_returned('deliveries.delivery_orderings_pkey'::regclass)::integer AS keys`,
    );
  });
  expect(read[0]!.keys).toBeLessThan(100);
});

describe('roles with the documented rights', () => {
  async function roleWith(marker: string, documented: string): Promise<string> {
    const name = `${documented}_${randomBytes(4).toString('hex')}`;
    await fixture.database.query(`CREATE ROLE ${name} LOGIN PASSWORD 'test'`);
    fixture.onCleanup(() => fixture.database.query(`DROP OWNED BY ${name}; DROP ROLE ${name}`));
    for (const grant of grantsOf(marker, documented, name)) await fixture.database.query(grant);
    return Object.assign(new URL(fixture.database.url), { username: name, password: 'test' }).href;
  }

  it('record, subscribe and clean up, but one that only records cannot subscribe', async () => {
    const [sending, recording] = [
      await roleWith('rights', 'application'),
      await roleWith('rights-of-recording', 'web'),
    ];
    const ordered = handlerOf(orderPaid, { name: 'crm', orderingKey: () => 'all', recipient: () => 'ada' });
    const worker = await fixture.start('worker', [ordered], { ...subscribe, migrate: false }, sending);
    const api = await fixture.start(
      'api',
      [handlerOf(orderPaid, { name: 'own' })],
      { ...subscribe, migrate: false, workers: 0 },
      recording,
    );
    await record(api, ...orders(3));
    await fixture.reach(3);
    expect(await worker.cleaner.runOnce()).toMatchObject({ complete: true });
    expect(await fixture.database.query('SELECT name FROM deliveries.delivery_handlers')).toEqual([{ name: 'crm' }]);
    expect(await fixture.database.query('SELECT may_send FROM deliveries.delivery_processes ORDER BY 1')).toEqual([
      { may_send: false },
      { may_send: true },
    ]);
    for (const call of [
      `unsubscribe_handler('crm')`,
      `note_purge('handlers', '{}')`,
      `was_purged('handlers', '{}', now())`,
    ]) {
      await expect(api.dataSource.query(`SELECT deliveries.${call}`)).rejects.toMatchObject({ code: '42501' });
    }
  });

  it('get them from the migration if they can read deliveries', async () => {
    const { username } = new URL(await roleWith('rights', 'application'));
    const [first] = migrationSteps[21]!.up('"earlier"');
    await fixture.database.query(
      migrationScript('earlier').replace(first!, `GRANT SELECT ON earlier.deliveries TO ${username}; ${first}`),
    );
    const may = `SELECT has_table_privilege($1, 'earlier.delivery_' || name, 'SELECT') AS may FROM unnest('{processes,handlers,purges}'::text[]) name`;
    expect(await fixture.database.query(may, [username])).toEqual([{ may: true }, { may: true }, { may: false }]);
  });
});
