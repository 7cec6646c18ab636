import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { spawnTs } from '../../support/ts-child';
import { until } from '../../support/until';
import { sendAll } from '../../support/handlers/jobs';
import { useApplications } from '../../support/handlers/named-applications';
import { handlerOf, increment } from '../../support/handlers/handlers';
import { exportAsked, exporter, exportFailed } from './support';
import { longOnly } from '../../support/long-run';

const fixture = useApplications();

function startWorker(subscribe: boolean): ChildProcess {
  const args = [fixture.database.url, String(subscribe)];
  const child = spawnTs('test/handlers/failure-reactions/worker.child.ts', {
    args,
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  fixture.onCleanup(() => child.kill('SIGKILL'));
  return child;
}

const kill = (child: ChildProcess): Promise<unknown> => (child.kill('SIGKILL'), once(child, 'close'));

it.each([false, ...longOnly(true)])(
  'reacts once through kills before and after the commit of the failure (subscribe: %s)',
  async (subscribe) => {
    await fixture.database.query('CREATE TABLE counter AS SELECT 0 AS value');
    const count = handlerOf(exportFailed, { name: 'export-failed', transactional: true }, (_, { tx }) =>
      tx.query(increment),
    );
    const app = await fixture.start('shop', [exporter(), count], { workers: 0, handlers: { subscribe } });
    await app.recorder.emit(exportAsked({ id: 'e1' }));

    // The cause of the event is written last.
    await app.dataSource.transaction(async (tx) => {
      await tx.query('LOCK deliveries.delivery_causes IN SHARE MODE');
      const first = startWorker(subscribe);
      const waiting = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`;
      await until(
        'the failure is about to commit',
        async () => (await fixture.database.query(waiting)).length > 0,
        90_000,
      );
      await kill(first);
    });
    await fixture.advance('1m');
    expect(await fixture.rows()).toMatchObject([{ status: 'pending', attempts: 1 }]);

    const second = startWorker(subscribe);
    await once(second, 'message');
    await kill(second);
    await fixture.advance('1m');
    await sendAll(app);

    expect(await fixture.rows()).toMatchObject([
      { lane: 'export', status: 'failed', attempts: 2 },
      { lane: 'export-failed', status: 'succeeded', attempts: 2 },
    ]);
    expect(await fixture.database.query('SELECT value FROM counter')).toEqual([{ value: 1 }]);
  },
);
