// Released steps contain these texts, so add a new one instead of changing one.

/** SQL for the role that has called a `SECURITY DEFINER` function, in which `current_user` is the function's owner. */
export const caller = `coalesce(nullif(current_setting('role'), 'none'), session_user)`;

/** SQL condition: a role may add events or deliveries. A role that only records has that right on some columns. */
const mayRecord = (schema: string, role: string): string =>
  `(has_any_column_privilege(${role}, '${schema}.events', 'INSERT')
       OR has_any_column_privilege(${role}, '${schema}.deliveries', 'INSERT'))`;

/** SQL condition: the caller may add events or deliveries. */
export const callerMayRecord = (schema: string): string => mayRecord(schema, caller);

/**
 * SQL condition: the caller may record, now or after `SET ROLE`. An application may switch roles only in its own
 * transactions, while its reports use the role of the login.
 */
export const callerMayReport = (schema: string): string =>
  `(${callerMayRecord(schema)}
       OR EXISTS (SELECT FROM pg_roles granted WHERE pg_has_role(${caller}, granted.oid, 'MEMBER')
                     AND ${mayRecord(schema, 'granted.oid')}))`;

/** A statement of PL/pgSQL that fails unless the caller may record. */
export const refuseUnlessRecorder = (schema: string): string =>
  `IF NOT ${callerMayRecord(schema)} THEN
    RAISE insufficient_privilege USING MESSAGE = 'Only a role that may record events can call this function.';
  END IF;`;
