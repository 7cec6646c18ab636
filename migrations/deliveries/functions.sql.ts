// Installs the functions of migrations/functions.
import { functionFiles } from './functions.generated';

export const allFunctions: readonly string[] = Object.keys(functionFiles);

function fileOf(name: string): string {
  const text = functionFiles[name];
  if (text === undefined) throw new Error(`migrations/functions/${name}.sql is missing, or needs "npm run schema".`);
  return text;
}

/** The first paragraph of a file's opening comment, which becomes the function's comment in the database. */
const summaryOf = (name: string): string =>
  /^(-- .*\n)*/.exec(fileOf(name))![0].replaceAll(/^-- /gm, '').replaceAll('\n', ' ').trim();

/**
 * Only its owner can replace a function, and an administrator owns those of an upgrade that they have run. PostgreSQL's
 * own error would name one function at a time.
 */
const refuseOtherOwners = (quoted: string, names: readonly string[]): string =>
  `SELECT string_agg(format('ALTER FUNCTION ${quoted}.%I(%s) OWNER TO %I;', proname, oidvectortypes(proargtypes), current_user), ' ' ORDER BY proname)
  INTO transfers FROM pg_catalog.pg_proc
 WHERE oid = ANY (existing) AND proname = ANY ('{${names.join(',')}}') AND NOT pg_has_role(proowner, 'USAGE');
IF transfers IS NOT NULL THEN
  RAISE insufficient_privilege USING MESSAGE =
    'The migration replaces functions that belong to another role. Migrate as an administrator, or let one run: ' || transfers;
END IF;`;

/**
 * One statement that creates or replaces these functions.
 *
 * An existing function keeps its owner and its rights. Every role may call a new one, also where the owner revokes
 * `EXECUTE` by default, so that an upgrade needs no new grants. The exception is a trigger function that runs as its
 * owner, because a caller could attach it to a table of their own.
 */
export function installFunctions(quoted: string, names: readonly string[]): string {
  const definitions = names.map((name) => fileOf(name).replaceAll('@schema@', quoted));
  const summaries = names.map((name) => `('${name}', $summary$${summaryOf(name)}$summary$)`);
  return `DO $functions$
DECLARE
  existing CONSTANT oid[] := ARRAY (SELECT oid FROM pg_catalog.pg_proc WHERE pronamespace = '${quoted}'::regnamespace);
  installed record;
  transfers text;
BEGIN
${refuseOtherOwners(quoted, names)}

${definitions.join('\n')}
FOR installed IN
  SELECT p.oid::regprocedure AS signature, f.summary, p.oid <> ALL (existing) AS is_new,
         p.prosecdef AND p.prorettype = 'trigger'::regtype AS is_private
    FROM (VALUES ${summaries.join(',\n      ')}) f (name, summary)
    JOIN pg_catalog.pg_proc p ON p.pronamespace = '${quoted}'::regnamespace AND p.proname = f.name
LOOP
  EXECUTE format('COMMENT ON FUNCTION %s IS %L', installed.signature, installed.summary);
  IF installed.is_new AND installed.is_private THEN
    EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', installed.signature);
  ELSIF installed.is_new THEN
    EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO PUBLIC', installed.signature);
  END IF;
END LOOP;
END $functions$`;
}
