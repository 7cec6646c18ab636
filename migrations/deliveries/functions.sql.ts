// Installs the functions of migrations/functions.
import { functionFiles } from './functions.generated';

export type FunctionName = keyof typeof functionFiles;

export const allFunctions = Object.keys(functionFiles) as readonly FunctionName[];

/** The first paragraph of a file's opening comment, which becomes the function's comment in the database. */
const summaryOf = (name: FunctionName): string =>
  /^(-- .*\n)*/.exec(functionFiles[name])![0].replaceAll(/^-- /gm, '').replaceAll('\n', ' ').trim();

/**
 * One statement that creates or replaces these functions.
 *
 * An existing function keeps its owner and its rights. Every role may call a new one, also where the owner revokes
 * `EXECUTE` by default, so that an upgrade needs no new grants. The exception is a trigger function that runs as its
 * owner, because a caller could attach it to a table of their own.
 */
export function installFunctions(quoted: string, names: readonly FunctionName[]): string {
  const definitions = names.map((name) => functionFiles[name].replaceAll('@schema@', quoted));
  const summaries = names.map((name) => `('${name}', $summary$${summaryOf(name)}$summary$)`);
  return `DO $functions$
DECLARE
  existing CONSTANT oid[] := ARRAY (SELECT oid FROM pg_catalog.pg_proc WHERE pronamespace = '${quoted}'::regnamespace);
  installed record;
BEGIN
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
