// Answers each Search of the parent with its Result. As a separate process, it sees unhandled rejections.
import fc from 'fast-check';
import { Client } from 'pg';
import { type Application, type Mode, Notes, startApplication } from './application';
import { accountTable, type ClientName } from './clients';
import { execute, slow, spoiled, taken } from './execute';
import { describeCall, inTransaction, judge, removeRows, type Violation } from './judge';
import { type LeftOut, mailKinds, print, type Program, programs, vanishing } from './programs';

export interface Search {
  readonly client: ClientName;
  readonly mode: Mode;
  readonly seed: number;
  readonly count: number;
  /** The events go to handlers, which must run exactly for those that commit. */
  readonly toHandlers?: boolean;
  /** The deliveries have ordering keys. */
  readonly isOrdered?: boolean;
  /** Adds emails and slow statements to the programs. */
  readonly standaloneCalls?: 'direct' | 'transaction';
}

export interface Result {
  readonly ran: number;
  /** With `toHandlers`: how many deliveries started without a claim. */
  readonly fromMemory?: number;
  /** The smallest that was found. */
  readonly counterexample?: Violation & { readonly program: string; readonly calls: string[] };
}

/** In ms. Only a program that breaks a rule waits this long. */
const patience = { hang: 30_000, rollback: 3_000, shrinking: 15_000 };

const failSpoiledCommits = `
  CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE check_violation; END';
  CREATE CONSTRAINT TRIGGER refuse AFTER INSERT ON account INITIALLY DEFERRED
    FOR EACH ROW WHEN (starts_with(NEW.handle, '${spoiled}')) EXECUTE FUNCTION refuse()`;

const delaySlowInserts = `
  CREATE FUNCTION delay() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.02); RETURN NULL; END';
  CREATE TRIGGER delay AFTER INSERT ON account
    FOR EACH ROW WHEN (starts_with(NEW.handle, '${slow}')) EXECUTE FUNCTION delay()`;

const url = process.argv[2]!;
const observer = new Client(url);
const ready = observer
  .connect()
  .then(() =>
    observer.query(
      `${accountTable}; ${failSpoiledCommits}; ${delaySlowInserts}; INSERT INTO account (handle) VALUES ('${taken}')`,
    ),
  );
const uncaught: Error[] = [];
let runs = 0;

/** @returns whether `work` has ended in time */
async function endsWithin(ms: number, work: Promise<unknown>): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<false>((resolve) => (timer = setTimeout(() => resolve(false), ms)));
  return await Promise.race([work.then(() => true), late]).finally(() => clearTimeout(timer));
}

async function check(app: Application, program: Program): Promise<Result['counterexample']> {
  const { calls, ended } = execute(app, program, String((runs += 1)));
  let violation: Violation | undefined = (await endsWithin(patience.hang, ended))
    ? await judge(observer, program, calls, patience.rollback, app)
    : { rule: 'hangs', detail: '' };
  const [error] = uncaught.splice(0);
  if (error) violation ??= { rule: 'uncaught', detail: String(error.stack) };
  return violation && { ...violation, program: print(program), calls: calls.map(describeCall) };
}

/** Its pool may have a connection in a transaction, which would spoil the next programs. */
async function discard(app: Application): Promise<void> {
  await observer.query(`SELECT pg_terminate_backend(pid) ${inTransaction}`);
  await endsWithin(patience.rollback, app.stop());
  await observer.query(`DELETE FROM deliveries.deliveries WHERE status = 'pending'`);
  await removeRows(observer);
  uncaught.length = 0;
}

async function search(asked: Search): Promise<Result> {
  const { client, mode, seed, count, toHandlers, standaloneCalls } = asked;
  const without = standaloneCalls ? [] : mailKinds;
  await ready;
  const start = async (): Promise<Application> => {
    const started = await startApplication(url, observer, client, mode, undefined, toHandlers, standaloneCalls);
    started.nest.get(Notes).isOrdered = asked.isOrdered ?? false;
    return started;
  };
  let app = await start();
  let counterexample: Result['counterexample'];
  let shrinkUntil = Infinity;
  const holds = async (program: Program): Promise<boolean> => {
    const found = performance.now() < shrinkUntil ? await check(app, program) : undefined;
    if (!found) return true;
    if (found.rule === 'hangs' || found.rule === 'left in a transaction') {
      await discard(app);
      app = await start();
    }
    if (found.rule !== (counterexample?.rule ?? found.rule)) return true;
    counterexample = found;
    shrinkUntil = Math.min(shrinkUntil, performance.now() + patience.shrinking);
    return false;
  };
  const leftOut: readonly LeftOut[] = toHandlers ? without : [...without, 'recordAndPurge', 'spoilCommit'];
  const examples = toHandlers ? vanishing.map((program): [Program] => [program]) : [];
  const property = fc.asyncProperty(programs(app.requiresNew ? leftOut : [...leftOut, 'requiresNew']), holds);
  const { failed, numRuns, errorInstance } = await fc.check(property, {
    seed,
    numRuns: count,
    unbiased: true,
    examples,
  });
  if (failed && !counterexample) throw errorInstance;
  // Pools don't close while a connection is checked out.
  if (!(await endsWithin(patience.hang, app.stop()))) {
    counterexample ??= { rule: 'hangs', detail: 'at shutdown', program: '', calls: [] };
  }
  return { ran: numRuns, fromMemory: app.runs?.fromMemory, counterexample };
}

process.on('uncaughtException', (error) => uncaught.push(error));
process.on('message', (asked: Search) => {
  search(asked).then(
    (result) => process.send!(result),
    (error: Error) => process.stderr.write(String(error.stack), () => process.exit(1)),
  );
});
