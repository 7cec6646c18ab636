import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { DeliveryOperations, EventProgress } from 'nest-deliveries';
import { useApplications } from '../../../../support/handlers/named-applications';
import { handlerOf } from '../../../../support/handlers/handlers';
import { startPgBouncer } from '../../../../support/servers/pgbouncer';
import { grantsOf } from '../../../../support/documented-grants';
import { spawnTs } from '../../../../support/ts-child';
import { until } from '../../../../support/until';
import { by, countsWith } from '../support';
import { type Fault, faults, importAsked, noteSql, rowsPerImport, settings, type steps } from './imports';

// Three processes run imports with a last step, while they are killed, an operator cancels and retries rows, and a subscriber is down.
// Only the application's own notes say whether a last step ran early or twice.

type Counts = EventProgress<(typeof steps)[number]>['counts'];

const fixture = useApplications();
const roundTimeoutMs = 150_000;

/** Creates a role with the grants of a block in docs/operations/database.md, and returns its URL. */
async function roleUrl(marker: string, documentedName: string): Promise<string> {
  const { database } = fixture;
  const role = `${documentedName}_${randomBytes(4).toString('hex')}`;
  await database.query(`CREATE ROLE ${role} LOGIN PASSWORD 'of the test'`);
  fixture.onCleanup(() => database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
  for (const grant of [...grantsOf(marker, documentedName, role), `GRANT SELECT, INSERT ON notes TO ${role}`]) {
    await database.query(grant);
  }
  return Object.assign(new URL(database.url), { username: role, password: 'of the test' }).href;
}

/** Starts a worker, and starts it again whenever it has killed itself. Returns a function that kills it for good. */
async function startWorker(url: string, application: 'importer' | 'subscriber'): Promise<() => Promise<unknown>> {
  let isStopped = false;
  const spawn = () => {
    const started = spawnTs('test/operations/reading/progress/last-step/worker.child.ts', {
      args: [url, application],
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    });
    started.once('exit', (_, signal) => {
      if (!isStopped && signal === 'SIGKILL') {
        current = spawn();
      }
    });
    return { child: started, exited: once(started, 'exit') };
  };
  let current = spawn();
  const stop = () => {
    isStopped = true;
    current.child.kill('SIGKILL');
    return current.exited;
  };
  fixture.onCleanup(stop);
  await once(current.child, 'message');
  return stop;
}

/** Waits for the first row of an import to match. */
function firstRow(
  operations: DeliveryOperations,
  eventId: string,
  filter: { status: 'failed' } | { state: 'running' },
) {
  const find = async () => {
    const { deliveries } = await operations.list({ eventId, handler: 'row', ...filter });
    const details = await Promise.all(deliveries.map(({ id }) => operations.show(id)));
    return details.find(({ payload }) => (payload as { n: number }).n === 0);
  };
  return until(`the first row is ${Object.values(filter).join()}`, find, roundTimeoutMs);
}

async function finishedImports(): Promise<number[]> {
  const rows = await fixture.database.query<{ id: number }>(`SELECT import_id AS id FROM notes WHERE step = 'done'`);
  return rows.map(({ id }) => id);
}

/** The rows that the last step of an import must see. */
function expectedRows(fault: Fault): Counts['row'] {
  const failed = Number(fault === 'failed row');
  const cancelled = Number(fault === 'cancel of a running row');
  return countsWith({ succeeded: rowsPerImport - failed - cancelled, failed, cancelled });
}

async function expectOneLastStep(importId: number, fault: Fault): Promise<void> {
  const notes = await fixture.database.query<{ step: string; counts: Counts }>(
    'SELECT step, counts FROM notes WHERE import_id = $1 ORDER BY at',
    [importId],
  );
  const notesOf = (step: string): number => notes.filter((note) => note.step === step).length;
  const { step: last, counts } = notes.at(-1)!;
  expect({ fault, last, runs: notesOf('done'), kills: notesOf('kill') }).toEqual({
    fault,
    last: 'done',
    runs: 1,
    kills: Number(fault.startsWith('kill')),
  });
  expect({ fault, ...counts }).toEqual({
    fault,
    split: countsWith({ succeeded: 1 }),
    row: expectedRows(fault),
    'row-failed': countsWith({ succeeded: notesOf('row-failed') }),
    picture: countsWith({ succeeded: notesOf('picture') }),
    address: countsWith({ succeeded: notesOf('address') }),
  });
  const recordingRows = fault === 'cancel of a running row' ? 0 : expectedRows(fault).succeeded;
  expect(notesOf('picture') + notesOf('address')).toBeGreaterThanOrEqual(recordingRows);
}

/** Each round runs one import for each fault. All processes have the roles of docs/operations/database.md. */
export async function runImports({ rounds, isPooled }: { rounds: number; isPooled: boolean }): Promise<void> {
  const { database } = fixture;
  await database.query('CREATE TABLE notes (import_id integer, step text, counts jsonb, at timestamptz)');
  let url = await roleUrl('rights', 'application');
  if (isPooled) {
    const pooler = await startPgBouncer(url, { serverConnections: 10 });
    fixture.onCleanup(() => pooler.close());
    url = pooler.url;
  }
  const [stopFirstSubscriber] = await Promise.all([
    startWorker(url, 'subscriber'),
    ...[1, 2, 3].map(() => startWorker(url, 'importer')),
  ]);
  const { operations } = await fixture.start('operator', [], { ...settings, run: [] }, url);
  const webHandlers = ['split', 'done'].map((name) => handlerOf(importAsked, { name, transactional: true }));
  const web = await fixture.start(
    'web',
    webHandlers,
    { ...settings, workers: 0 },
    await roleUrl('rights-of-recording', 'web'),
  );

  let stopSubscriber = stopFirstSubscriber;
  for (let round = 0; round < rounds; round += 1) {
    await stopSubscriber();
    const idOf = (fault: Fault): number => round * faults.length + faults.indexOf(fault);
    const ask = async (fault: Fault): Promise<string> =>
      (await web.recorder.emit(importAsked({ importId: idOf(fault), fault }))).eventId;

    // The cancel comes first, because a kill would end its attempt before that has recorded anything.
    const cancelledId = await ask('cancel of a running row');
    await operations.cancel((await firstRow(operations, cancelledId, { state: 'running' })).id, by);
    const cancelledAt = performance.now();
    const hasRecorded = async () => (await operations.count({ eventId: cancelledId, handler: 'picture' })).count > 0;
    const hasTimedOut = () => performance.now() - cancelledAt > settings.lease;
    await until('the cancelled attempt is over', async () => (await hasRecorded()) || hasTimedOut(), roundTimeoutMs);

    const retriedId = await ask('retry of a failed row');
    await Promise.all(faults.filter((fault) => !/^(cancel|retry)/.test(fault)).map(ask));
    const failure = await firstRow(operations, retriedId, { status: 'failed' });
    // The pause keeps the retried row from failing again before the note has committed.
    await operations.pause({ channel: 'handlers', lane: 'row' }, by);
    await operations.retry(failure.id, by);
    await database.query(noteSql, [idOf('retry of a failed row'), 'retry', null]);
    await operations.resume({ channel: 'handlers', lane: 'row' }, by);

    const started = (round + 1) * faults.length;
    const haveFinished = (count: number) => async () => (await finishedImports()).length >= count;
    await until('all imports but one have finished', haveFinished(started - 1), roundTimeoutMs);
    expect(await finishedImports()).not.toContain(idOf('subscriber is down'));
    stopSubscriber = await startWorker(url, 'subscriber');
    await until('all imports have finished', haveFinished(started), roundTimeoutMs);
  }

  await fixture.reach(0, 'pending');
  for (let importId = 0; importId < rounds * faults.length; importId += 1) {
    await expectOneLastStep(importId, faults[importId % faults.length]!);
  }
  expect((await fixture.rows('crashes > 0')).length).toBeGreaterThanOrEqual(3 * rounds);
}
