import { OwnDatabase } from '../../../../libs/queue/src/database/connections/own-database';
import { TestClock } from '../../../../libs/testing/src/test-clock';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';
import { until } from '../../../support/until';
import { differences, type Tables } from './differences';
import { History, type Replica, type Step, withoutDeployments } from './history';
import { Host } from './host';
import { addedInVersion2, handlerNames, tablesSql } from './shop';

type Hosts = Record<Replica['application'], Host>;

/** Plays steps on one database. */
class SetUp {
  private readonly replicas = new Set<Replica>();
  private starts = 0;
  private origin = Date.now();

  constructor(
    private readonly hosts: Hosts,
    private readonly database: TestDatabase,
    private readonly clock: TestClock,
  ) {}

  async play(steps: readonly Step[]): Promise<Tables> {
    await this.database.query(tablesSql);
    for (const step of steps) await this.take(step);
    for (const replica of this.replicas) await this.take({ do: 'stop', replica });
    const columns = handlerNames.map((name) => `ARRAY (SELECT to_json(t) FROM ${name} t ORDER BY nth) AS ${name}`);
    return (await this.database.query<Tables>(`SELECT ${columns.join(', ')}`))[0]!;
  }

  private take(step: Step): Promise<void> {
    switch (step.do) {
      case 'record':
        return this.hosts.api.call('record', step.by, step.events);
      case 'purge':
        return this.hosts.api.call('purge', step.by, step.person);
      case 'unsubscribe':
      case 'cleanUp':
        return this.hosts.api.call(step.do, step.by);
      case 'start':
        return this.start(step.replica);
      case 'stop':
        this.replicas.delete(step.replica);
        return this.hosts[step.replica.application].call('stop', step.replica.id);
      case 'pass':
        return this.pass(step.hours * 3_600_000);
      case 'hang':
        return this.hosts.worker.call('hang');
      default:
        return this[step.do]();
    }
  }

  private async start(replica: Replica): Promise<void> {
    const url = new URL(this.database.url);
    url.searchParams.set('application_name', replica.application);
    this.replicas.add(replica);
    await this.hosts[replica.application].call('setOrigin', this.origin);
    await this.hosts[replica.application].call('start', replica, url.href);
    this.starts += 1;
    // Subscriptions begin with the first report, which a process repeats after its start if the database was too slow.
    await until(
      'it has reported',
      async () => (await this.database.query('SELECT FROM deliveries.delivery_processes')).length === this.starts,
    );
  }

  private async kill(): Promise<void> {
    await this.hosts.worker.call('untilHanging');
    await this.hosts.worker.kill();
    for (const replica of this.replicas) if (replica.application === 'worker') this.replicas.delete(replica);
    // A claim that commits after the clock has moved would keep its lease for a real minute.
    await this.untilNone(
      'the connections of the worker have ended',
      `SELECT state FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'worker'`,
    );
  }

  private async pass(ms: number): Promise<void> {
    this.origin -= ms;
    const live = [...this.replicas].map(({ application }) => this.hosts[application]);
    for (const host of live) await host.call('setOrigin', this.origin);
    await this.clock.advance(ms);
    // They would have kept reporting.
    await this.database.query(
      `UPDATE deliveries.delivery_processes SET seen_at = now(), live_until = now() + interval '3 minutes'
        WHERE stopped_at IS NULL AND pid = ANY ($1)`,
      [live.map(({ pid }) => pid)],
    );
  }

  private async settle(): Promise<void> {
    const newest = Math.max(...[...this.replicas].map(({ version }) => version ?? 0));
    if (newest === 0) return;
    // Version 1 can't run the events of version 2, nor those that wait behind a prepared one.
    await this.untilNone(
      'nothing is due',
      `WITH due AS MATERIALIZED (
         SELECT d.*, (SELECT e.type = ANY ($1) FROM deliveries.events e WHERE e.id = d.event_id) AS is_unknown
           FROM deliveries.deliveries d WHERE d.status = 'pending' AND d.due_at < now() + interval '10 minutes')
       SELECT channel, destination, payload, attempts, last_error FROM due d
        WHERE NOT is_unknown AND (channel <> 'handlers' OR NOT EXISTS (SELECT FROM due o WHERE o.is_unknown AND o.ordering_key = d.ordering_key))
        LIMIT 5`,
      [newest === 1 ? addedInVersion2 : []],
    );
  }

  private async untilNone(what: string, sql: string, values?: unknown[]): Promise<void> {
    let rows: unknown[] = [];
    await until(what, async () => (rows = await this.database.query(sql, values)).length === 0).catch(
      (cause: Error) => {
        throw new Error(`${cause.message}: ${JSON.stringify(rows)}`, { cause });
      },
    );
  }
}

/**
 * Returns a function that plays the history of a seed with and without its deployments, and lists what ended
 * differently.
 */
export function useSetUps(): (seed: number) => Promise<string[]> {
  const hosts: Hosts = { api: new Host(), worker: new Host() };
  const killAll = () => Promise.all([hosts.api.kill(), hosts.worker.kill()]);
  afterAll(killAll);

  async function play(steps: readonly Step[]): Promise<Tables> {
    const database = await createTestDatabase();
    const own = new OwnDatabase({ connectionString: database.url }, { max: 1, name: 'clock' });
    try {
      return await new SetUp(hosts, database, new TestClock(own, 'deliveries')).play(steps);
    } catch (error) {
      await killAll();
      throw error;
    } finally {
      await own.onApplicationShutdown();
      await database.drop();
    }
  }

  return async (seed) => {
    const { steps } = new History(seed);
    return differences(steps, await play(withoutDeployments(steps)), await play(steps));
  };
}
