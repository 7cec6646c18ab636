import { neededFunctions, type OwnDatabase } from '../../../../queue/src';
import { noteVerdict, problem, type Verdict } from './finding';

/** A function that the connected role may not execute. */
interface RefusedFunction {
  /** The `GRANT` statement that allows it. */
  readonly grant: string;
  /** Whether recording needs the function, and the role's rights on the tables let it record. */
  readonly stopsRecording: boolean;
}

/** SQL condition: in the schema `n`, the owner has let other roles record instead of this one, which only sends. */
const onlySendsSql = `EXISTS (
         SELECT FROM pg_proc given, aclexplode(given.proacl) acl
          WHERE given.pronamespace = n.oid AND given.proname = 'record_one' AND acl.grantee <> given.proowner
            AND NOT has_function_privilege(given.oid, 'EXECUTE'))`;

/**
 * Selects the {@link RefusedFunction}s. It reads only the catalog, so it needs no rights itself. $1 schema · $2
 * {@link neededFunctions}
 */
const refusedFunctionsSql = `
SELECT format('GRANT EXECUTE ON FUNCTION %I.%I(%s) TO %I;', n.nspname, p.proname, oidvectortypes(p.proargtypes),
              current_user) AS "grant",
       needed.key = 'recording' AND EXISTS (
         SELECT FROM pg_class c
          WHERE c.relnamespace = n.oid AND c.relname = 'events' AND has_any_column_privilege(c.oid, 'INSERT')
       ) AND NOT ${onlySendsSql} AS "stopsRecording"
  FROM jsonb_each($2::jsonb) needed
  JOIN pg_proc p ON needed.value ? p.proname::text JOIN pg_namespace n ON n.oid = p.pronamespace AND n.nspname = $1
 WHERE NOT has_function_privilege(p.oid, 'EXECUTE')
 ORDER BY 1`;

/**
 * Reports the functions that the connected role may not execute, because the owner has revoked PostgreSQL's default.
 * Those that an application can do without are only a note, and so are those for recording if the role only sends.
 *
 * @param schema the schema's name, not quoted
 */
export async function checkFunctionRights(database: OwnDatabase, schema: string): Promise<Verdict[]> {
  const refused = await database.rows<RefusedFunction>(refusedFunctionsSql, [schema, JSON.stringify(neededFunctions)]);
  const forRecording = refused.filter(({ stopsRecording }) => stopsRecording).map(({ grant }) => grant);
  const forFeatures = refused.filter(({ stopsRecording }) => !stopsRecording).map(({ grant }) => grant);
  const verdicts: Verdict[] = [];
  if (forRecording.length > 0) {
    verdicts.push(
      problem({ problem: 'The role may not execute functions that recording needs.', action: forRecording.join(' ') }),
    );
  }
  if (forFeatures.length > 0) {
    verdicts.push(
      noteVerdict({
        problem: 'The role may not execute functions that some features need.',
        action: forFeatures.join(' '),
      }),
    );
  }
  return verdicts;
}
