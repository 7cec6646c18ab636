import { resolveWithPg } from '../../queue/src';

/** The variables of psql that select a database, with their options in `pg`. */
export const selectingVariables = { PGHOST: 'host', PGPORT: 'port', PGDATABASE: 'database', PGUSER: 'user' } as const;
/** The variables of psql that also select a database, but that `pg` doesn't read. */
const unsupportedVariables = ['PGSERVICE', 'PGHOSTADDR'];

/** Names an environment variable for a message, and adds "in .env" if it came from that file. */
export const withOrigin = (name: string, fromFile: ReadonlySet<string>): string =>
  fromFile.has(name) ? `${name} in .env` : name;

/**
 * Returns a note that names the chosen database, if the environment variables suggest that the user meant another one.
 *
 * @param url the value of `DATABASE_URL`, if it is set
 */
export function chosenDatabaseNote(
  url: string | undefined,
  env: NodeJS.ProcessEnv,
  fromFile: ReadonlySet<string>,
): string | undefined {
  const target = resolveWithPg({ connectionString: url });
  if (!target) return undefined;
  const set = Object.entries(selectingVariables).filter(([name]) => env[name]);
  const used = url ? ['DATABASE_URL'] : set.map(([name]) => name);
  const usesFile = used.some((name) => fromFile.has(name));
  const overruled = set.filter(([name, option]) => url && env[name] !== String(target[option])).map(([name]) => name);
  // Users expect the environment to overrule the file.
  const ignored = [...overruled, ...unsupportedVariables].filter(
    (name) => env[name] && (usesFile || !fromFile.has(name)),
  );
  const isMixed = usesFile && [...used, 'DATABASE_URL'].some((name) => name in env && !fromFile.has(name));
  if (ignored.length === 0 && !isMixed) return undefined;
  const listOf = (names: readonly string[]): string => names.map((name) => withOrigin(name, fromFile)).join(', ');
  return (
    `Using database "${target.database}" on ${target.host}:${target.port}, from ${listOf(used)}. ` +
    `${ignored.length > 0 ? `Ignored: ${listOf(ignored)}. ` : ''}To choose another one, add --url.`
  );
}

/**
 * Returns a note if `DATABASE_URL` seems to contain a variable that was not expanded. A password can look like one, so
 * this is not an error, and the note doesn't quote the name.
 */
export function unexpandedVariableNote(
  url: string,
  env: NodeJS.ProcessEnv,
  fromFile: ReadonlySet<string>,
): string | undefined {
  const hasVariable = [...url.matchAll(/\$\{\w+[}:?]|\$(\w{2,})/g)].some(([, name]) => !name || name in env);
  if (!hasVariable) return undefined;
  return `${withOrigin('DATABASE_URL', fromFile)} seems to have a variable that was not expanded. Only \${NAME} in .env is expanded, if NAME is set.`;
}
