/** A statement of the workers, with the types that PostgreSQL has inferred for it. */
export interface WorkerFunction {
  readonly name: string;
  readonly parameters: string;
  /** Their names and types; empty if it returns no rows. */
  readonly columns: string;
  readonly text: string;
}

export interface FunctionSettings {
  readonly running: Readonly<Record<string, string>>;
  /**
   * Results are printed after the function has returned, when `SET` clauses no longer apply. These last until the
   * commit.
   */
  readonly printing: Readonly<Record<string, string>>;
}

/**
 * Wraps a statement in a function, whose plan PostgreSQL keeps for the session. It has the rights of its caller.
 * Migrations depend on this text, so it must not change.
 *
 * A function can't choose its isolation level or its timeout. So it refuses a session that doesn't fit, and undoes its
 * work if it ends after `give_up_at`, in ms since 1970: the caller no longer waits then, and would not send what it has
 * claimed.
 */
export function createWorkerFunction(
  schema: string,
  { running, printing }: FunctionSettings,
  { name, parameters, columns, text }: WorkerFunction,
): string {
  const clauses = Object.entries(running).map(([setting, value]) => `SET ${setting} = '${value}'`);
  const calls = Object.entries(printing).map(([setting, value]) => `set_config('${setting}', '${value}', true)`);
  return `CREATE FUNCTION ${schema}.${name}(${parameters && `${parameters}, `}give_up_at double precision)
RETURNS ${columns ? `TABLE (${columns})` : 'SETOF integer'}
LANGUAGE plpgsql ${clauses.join(' ')} AS $$
#variable_conflict use_column
DECLARE printing text := ${calls.join(' || ')};
BEGIN
IF current_setting('transaction_isolation') <> 'read committed' OR current_setting('transaction_read_only') = 'on' OR current_setting('array_nulls') = 'off' THEN
  RAISE object_not_in_prerequisite_state USING MESSAGE = 'The session has other settings than the workers of nest-deliveries need.';
END IF;
${columns ? 'RETURN QUERY ' : ''}${text};
IF date_part('epoch', clock_timestamp()) * 1000 > give_up_at THEN
  RAISE query_canceled USING MESSAGE = 'The statement ended too late for its worker.';
END IF;
END $$`;
}

/**
 * Drops those of the named functions that exist. Only a database that an earlier release has migrated has them, and `IF
 * EXISTS` would print a notice for each one in all others. Migrations depend on this text, so it must not change.
 *
 * The drop waits for no caller. A process that still calls one of them runs its statement in a transaction from then
 * on.
 */
export function dropWorkerFunctions(schema: string, names: readonly string[]): string {
  return `DO $$
DECLARE superseded regprocedure;
BEGIN
  FOR superseded IN SELECT oid FROM pg_catalog.pg_proc WHERE pronamespace = '${schema}'::regnamespace AND proname = ANY (ARRAY[
    ${names.map((name) => `'${name}'`).join(',\n    ')}]::name[])
  LOOP
    EXECUTE format('DROP FUNCTION %s', superseded);
  END LOOP;
END $$`;
}

export const isWorkerFunction = (statement: string): boolean => /^CREATE FUNCTION "\w+"\.worker_/.test(statement);
