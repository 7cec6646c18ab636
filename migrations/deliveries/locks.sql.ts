// How a migration gets its locks. A wait consists of turns of a few seconds, so that a client can report between them. The printed script
// runs the same turns in a loop. The state of the wait is in a setting of the transaction, and `lock_timeout` limits the whole wait.
import type { Locks } from './step';

/** SQL condition: the wait needs another turn. */
export const isWaiting = `current_setting('deliveries.wait') <> ''`;

/** SQL: what the last turn has to report, or an empty text. */
export const lastNote = `current_setting('deliveries.note')`;

/** PostgreSQL's modes, weakest first. */
const allModes = `'{AccessShareLock,RowShareLock,RowExclusiveLock,ShareUpdateExclusiveLock,ShareLock,ShareRowExclusiveLock,ExclusiveLock,AccessExclusiveLock}'::text[]`;

/** For each mode of a step, the position in {@link allModes} from which locks of others make it wait. Weakest first. */
const conflictsFrom = { 'SHARE UPDATE EXCLUSIVE': 4, SHARE: 3, 'SHARE ROW EXCLUSIVE': 3, 'ACCESS EXCLUSIVE': 1 };
const strengthOf = (mode: Locks[string]): number => Object.keys(conflictsFrom).indexOf(mode);

/** The order in which `publish` and workers use their tables. Others are locked before them. */
const usualOrder = [
  'webhook_endpoints',
  'webhook_messages',
  'events',
  'delivery_handlers',
  'deliveries',
  'delivery_attempts',
  'delivery_removals',
  'delivery_pauses',
  'database_identity',
  'delivery_lanes',
  'delivery_receivers',
  'webhook_attempts',
];

const beginWait = (state: object): string =>
  `SELECT set_config('deliveries.wait', ('${JSON.stringify(state)}' || jsonb_build_object('since', ${now}))::text, true)`;

/** In seconds. */
const now = `date_part('epoch', clock_timestamp())`;
const secondsOf = (setting: string): string => `date_part('epoch', current_setting('${setting}')::interval)`;
const waitAtMost = (seconds: string): string =>
  `PERFORM set_config('lock_timeout', greatest(1, round(1000 * least(patience, ${seconds})))::bigint::text, true);`;

/** How long a turn waits for other transactions to end, in seconds. */
const turn = 2;

const inThisDatabase = `l.database = (SELECT oid FROM pg_database WHERE datname = current_database())`;

/** Whether one of `pids` waits for this transaction, directly or through others. */
const waitForUs = `EXISTS (WITH RECURSIVE chain (pid) AS (SELECT unnest(pids) UNION SELECT unnest(pg_blocking_pids(pid)) FROM chain)
      SELECT FROM chain WHERE pid = pg_backend_pid())`;

/** The three oldest of `pids`, in words. Their statements are left out, since those can contain secrets. */
const blockers = `SELECT coalesce(string_agg(words, ', ' ORDER BY xact_start), 'transactions that have just ended') FROM (
      SELECT a.xact_start, CASE WHEN p.pid IS NULL THEN 'a prepared transaction' ELSE 'pid ' || p.pid || ' (' || concat_ws(', ',
               CASE WHEN a.usename IS NULL THEN 'autovacuum' ELSE coalesce(nullif(a.application_name, ''), 'user ' || a.usename) END, a.state,
               coalesce('open for ' || round(date_part('epoch', clock_timestamp() - a.xact_start)) || ' s', 'age hidden without pg_read_all_stats')
             ) || ')' END AS words
        FROM (SELECT DISTINCT unnest(pids)) p (pid) LEFT JOIN pg_stat_activity a USING (pid)
       WHERE p.pid IS NULL OR a.pid IS NOT NULL ORDER BY a.xact_start LIMIT 3) oldest`;

/** @param attempt PL/pgSQL that gets the locks, or sets `obstacle` and the `pids` that hold it */
const oneTurn = (variables: string, attempt: string): string => `DO $turn$
DECLARE
  own_timeout CONSTANT text := current_setting('lock_timeout');
  patience CONSTANT float8 := ${secondsOf('lock_timeout')};
  wait jsonb := current_setting('deliveries.wait');
  obstacle text; pids integer[]; stuck boolean := false; pause float8 := 0; waited float8; note text := ''; ${variables}
BEGIN
  <<attempt>> BEGIN${attempt}
  END;
  PERFORM set_config('lock_timeout', own_timeout, true), pg_stat_clear_snapshot();
  IF obstacle IS NOT NULL THEN
    waited := ${now} - (wait->>'since')::float8;
    obstacle := obstacle || ', held by ' || (${blockers});
    IF (stuck OR waited >= patience) AND wait->'required' IS NOT NULL THEN
      PERFORM set_config('deliveries.failed_wait_since', wait->>'since', true);
    ELSIF stuck THEN
      RAISE lock_not_available USING MESSAGE = format('Gave up waiting for %s, which waits for a lock of this transaction. Try again, in a transaction without other changes.', obstacle);
    ELSIF waited >= patience THEN
      RAISE lock_not_available USING MESSAGE = format('Gave up after %s s waiting for %s. Try again when that has ended.', round(waited), obstacle);
    ELSIF ${now} >= coalesce((wait->>'noteAt')::float8, 0) THEN
      note := format('Waiting for %s. Giving up after %s s.', obstacle, patience);
      wait := wait || jsonb_build_object('noteAt', ${now} + 10);
      RAISE NOTICE '%', note;
    END IF;
    PERFORM pg_sleep(pause);
  END IF;
  PERFORM set_config('deliveries.note', note, true), set_config('deliveries.wait', CASE WHEN obstacle IS NULL THEN '' ELSE wait::text END, true);
END $turn$`;

/** The statement that begins a wait, and the one to repeat while {@link isWaiting}. */
export type Wait = readonly [begin: string, turn: string];

/**
 * Lets one process migrate at a time. The time in which the other one works doesn't count: building an index can take
 * minutes.
 */
export function waitForMigrations(schema: string): Wait {
  const key = `hashtextextended('nest-deliveries migrations of ${schema}', 0)`;
  const attempt = `
    ${waitAtMost(String(turn))}
    PERFORM pg_advisory_xact_lock(${key});
  EXCEPTION WHEN lock_not_available THEN
    obstacle := 'the lock of another migration';
    pids := ARRAY (SELECT pid FROM pg_locks l WHERE locktype = 'advisory' AND granted AND ${inThisDatabase}
                      AND objsubid = 1 AND (classid::bigint << 32 | objid::bigint) = ${key});
    PERFORM pg_stat_clear_snapshot();
    IF pids = '{}' OR EXISTS (SELECT FROM pg_stat_activity WHERE pid = ANY (pids) AND state = 'active'
                                 AND coalesce(wait_event_type, '') NOT IN ('Lock', 'Timeout')) THEN
      wait := wait || jsonb_build_object('since', ${now});
    END IF;`;
  return [beginWait({}), oneTurn('', attempt)];
}

/**
 * The existing tables of the wait. The one that failed last comes first, since the first lock may wait longest and
 * can't deadlock.
 */
const wanted = `(SELECT * FROM jsonb_to_recordset(wait->'tables') AS t (n integer, name text, mode text, conflicts integer)
      WHERE to_regclass(name) IS NOT NULL ORDER BY name IS DISTINCT FROM wait->>'first', n)`;

const holders = (table: string, conflicts: string): string =>
  `pg_locks l WHERE l.relation = to_regclass(${table}) AND ${inThisDatabase} AND l.granted
      AND l.pid IS DISTINCT FROM pg_backend_pid() AND array_position(${allModes}, l.mode) >= ${conflicts}`;

/**
 * This mode blocks no writer. PostgreSQL cancels an autovacuum that holds it only for a wait of at least
 * `deadlock_timeout`.
 */
const keepVacuumsOut = `
    FOR target IN SELECT * FROM ${wanted} w LOOP
      BEGIN
        ${waitAtMost(`deadlock + 1`)}
        EXECUTE format('LOCK %s IN SHARE UPDATE EXCLUSIVE MODE', target.name);
      EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
        obstacle := 'a lock on ' || to_regclass(target.name);
        pids := ARRAY (SELECT l.pid FROM ${holders('target.name', '4')});
        EXIT attempt;
      END;
    END LOOP;`;

/**
 * Writers would queue behind a request for a lock. So none is made while a transaction stays open for long, such as
 * that of pg_dump.
 */
const outwaitOpenTransactions = `
    earlier := ARRAY (SELECT unnest(ARRAY (SELECT l.virtualtransaction FROM ${holders('w.name', 'w.conflicts')})) FROM ${wanted} w);
    began := ${now};
    FOR target IN SELECT * FROM ${wanted} w WHERE earlier <> '{}' LOOP
      LOOP
        pids := ARRAY (SELECT l.pid FROM ${holders('target.name', 'target.conflicts')} AND l.virtualtransaction = ANY (earlier));
        EXIT WHEN pids = '{}';
        stuck := ${waitForUs};
        IF stuck OR ${now} > began + least(patience, ${turn}) THEN
          obstacle := 'a lock on ' || to_regclass(target.name);
          EXIT attempt;
        END IF;
        PERFORM pg_sleep(0.05);
      END LOOP;
    END LOOP;`;

/**
 * Takes all locks, or gives all back and lets writers catch up for twice as long as they waited. Processes use the
 * tables in any order, and a deadlock must never end one of their transactions. So a further lock isn't requested if
 * its holder waits for an earlier one, and is given up before `deadlock_timeout`. That is the limit of all locks
 * together.
 */
const takeLocks = `
    began := ${now};
    BEGIN
      FOR target IN SELECT * FROM ${wanted} w WHERE mode <> 'SHARE UPDATE EXCLUSIVE' LOOP
        pids := ARRAY (SELECT l.pid FROM ${holders('target.name', 'target.conflicts')});
        IF ${waitForUs} THEN RAISE lock_not_available; END IF;
        ${waitAtMost(`began + least(0.8, 0.8 * deadlock) - ${now}`)}
        EXECUTE format('LOCK %s IN %s MODE', target.name, target.mode);
      END LOOP;
    EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
      obstacle := 'a lock on ' || to_regclass(target.name);
      pids := ARRAY (SELECT l.pid FROM ${holders('target.name', 'target.conflicts')});
      wait := wait || jsonb_build_object('first', target.name);
      pause := 0.2 + 2 * (${now} - began);
    END;`;

/**
 * A wait that can't get its optional tables goes on with the required ones. The later waits of that transaction then
 * count from the same start, because writers queue behind the locks that it already has.
 */
const dropOptionalTables = `
    IF current_setting('deliveries.failed_wait_since', true) <> '' THEN
      wait := wait - 'required' || jsonb_build_object('tables', coalesce(wait->'required', wait->'tables'),
        'since', current_setting('deliveries.failed_wait_since')::float8);
    END IF;`;

/** The same for all steps and schemas. */
export const tablesTurn = oneTurn(
  `\n  deadlock CONSTANT float8 := ${secondsOf('deadlock_timeout')}; target record; earlier text[]; began float8;`,
  dropOptionalTables + keepVacuumsOut + outwaitOpenTransactions + takeLocks,
);

/**
 * @param schema quoted
 * @param required the part of `locks` that is enough if the rest can't be had
 */
export function waitForTables(schema: string, locks: Locks, required = locks): Wait {
  const tablesOf = (modes: Locks): object[] =>
    Object.entries(modes)
      .toSorted(([a], [b]) => usualOrder.indexOf(a) - usualOrder.indexOf(b))
      .map(([table, mode], n) => ({ n, name: `${schema}.${table}`, mode, conflicts: conflictsFrom[mode] }));
  const hasOptional = Object.entries(locks).some(([table, mode]) => required[table] !== mode);
  const state = { tables: tablesOf(locks), ...(hasOptional && { required: tablesOf(required) }) };
  return [beginWait(state), tablesTurn];
}

/** Whether the application's statements wait for one of these locks. */
export const blocksWriters = (locks: Locks): boolean =>
  Object.values(locks).some((mode) => mode !== 'SHARE UPDATE EXCLUSIVE');

/** The strongest mode for each table. */
export const combine = (all: readonly Locks[]): Locks =>
  Object.fromEntries(
    all.flatMap((locks) => Object.entries(locks)).toSorted(([, a], [, b]) => strengthOf(a) - strengthOf(b)),
  );
