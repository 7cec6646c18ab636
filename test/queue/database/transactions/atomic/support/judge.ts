// Judges a run only by which calls resolved, by the tables, and by pg_stat_activity.
import { setTimeout as delay } from 'node:timers/promises';
import type { Client } from 'pg';
import type { Application } from './application';
import { type Call, slow } from './execute';
import { type Program, stepsOf } from './programs';

export interface Violation {
  readonly rule:
    | 'lost'
    | 'stored in spite of a rejection'
    | 'rejected without a cause'
    | 'left in a transaction'
    | 'wrong runs'
    | 'hangs'
    | 'uncaught';
  readonly detail: string;
}

export const inTransaction = `FROM pg_stat_activity WHERE datname = current_database() AND state LIKE 'idle in transaction%'`;

/** Returns the name of each row of the program, and removes the rows. */
const takeRows = `
  WITH a AS (DELETE FROM account WHERE handle <> 'taken' RETURNING replace(handle, '${slow} ', '') AS name),
       e AS (DELETE FROM deliveries.events WHERE type IN ('noted', 'handled') RETURNING payload->>'name'),
       d AS (DELETE FROM deliveries.deliveries WHERE channel = 'notes' OR lane = 'runs'
             RETURNING coalesce(payload->>'name', destination) COLLATE "default")
  TABLE a UNION ALL TABLE e UNION ALL TABLE d`;

/** An account, an email, or an event and its delivery. */
const rowsOf: Partial<Record<Call['kind'], number>> = {
  write: 1,
  record: 2,
  recordKeyed: 2,
  emit: 2,
  emitOutside: 2,
  sendMail: 1,
  sendMailWithTx: 1,
  sendMailOutside: 1,
  slowStatement: 1,
};

const isKept = ({ result, within }: Call): boolean => result === 'resolved' && (!within || isKept(within));

export const describeCall = ({ name, kind, result, error }: Call): string =>
  `${name} ${kind} ${result ?? 'is running'}${error ? ` (${String(Object(error).message).trim().split('\n').at(-1)!.slice(0, 90)})` : ''}`;

/**
 * Otherwise, rejecting everything would pass. Races, timeouts, a spoiled commit and an SQL error that was swallowed are
 * causes.
 */
function rejectedWithoutCause(program: Program, calls: readonly Call[]): Call | undefined {
  const hasCause = stepsOf(program.body).some(
    ({ kind, manner }) =>
      manner === 'void' ||
      manner === 'later' ||
      kind === 'timeOut' ||
      kind === 'spoilCommit' ||
      (kind === 'fail' && manner === 'catch'),
  );
  const hasRun = ({ name }: Call): boolean => calls.some((inner) => inner.name === `${name}.1`);
  const mustResolve = (call: Call): boolean =>
    call.hasReturned ?? !(['throw', 'fail'].includes(call.kind) || hasRun(call));
  return hasCause ? undefined : calls.find((call) => call.result === 'rejected' && mustResolve(call));
}

export async function findOpenTransaction(observer: Client, patience: number): Promise<Violation | undefined> {
  // Not `until`, which waits longer in the long run: after 10 s, a pool closes an idle connection and so hides its transaction.
  for (const end = performance.now() + patience; ; await delay(10)) {
    const isLast = performance.now() > end;
    const [open] = (await observer.query<{ query: string }>(`SELECT query ${inTransaction}`)).rows;
    if (!open) return undefined;
    if (isLast) return { rule: 'left in a transaction', detail: `after ${open.query.slice(0, 70)}` };
  }
}

export async function judge(
  observer: Client,
  program: Program,
  calls: readonly Call[],
  patience: number,
  app: Application,
): Promise<Violation | undefined> {
  const open = await findOpenTransaction(observer, patience);
  if (open) return open;

  const difference = await app.runs?.compare(observer);
  const stored = [...(await removeRows(observer)), ...(await app.takeEmails())];
  if (difference) return { rule: 'wrong runs', detail: difference };
  const expected = calls.filter(isKept).flatMap(({ kind, name }) => Array<string>(rowsOf[kind] ?? 0).fill(name));
  for (const name of expected) {
    if (!stored.includes(name)) return { rule: 'lost', detail: name };
    stored.splice(stored.indexOf(name), 1);
  }
  // This also finds what an earlier program has written late.
  if (stored[0]) return { rule: 'stored in spite of a rejection', detail: stored[0] };

  const rejected = rejectedWithoutCause(program, calls);
  return rejected && { rule: 'rejected without a cause', detail: rejected.name };
}

/** @returns their names */
export const removeRows = async (observer: Client): Promise<string[]> =>
  (await observer.query<{ name: string }>(takeRows)).rows.map(({ name }) => name);
