/** The prefixes under which applications and Docker Compose commonly keep the parts of a connection. */
const prefixes = ['DATABASE', 'DB', 'POSTGRES', 'POSTGRESQL', 'PG', 'TYPEORM'];

/** The usual endings of the variable for each part of a connection. */
const suffixesByPart = {
  host: ['HOST', 'HOSTNAME'],
  port: ['PORT'],
  user: ['USER', 'USERNAME'],
  password: ['PASSWORD', 'PASS'],
  database: ['NAME', 'DATABASE', 'DB', 'DBNAME'],
} as const;

/** The name of the variable for each part of a connection that is set. */
type VariableNames = Partial<Record<keyof typeof suffixesByPart, string>>;

/**
 * Says how to build `DATABASE_URL` from variables such as `DB_HOST`, if there are any. The command doesn't use them by
 * itself, because they may belong to another database. The advice has only their names, and ends with the line to
 * copy.
 */
export function adviceForSeparateVariables(env: NodeJS.ProcessEnv): string | undefined {
  const candidates = prefixes
    .map((prefix) => findVariables(prefix, env))
    .filter(({ host, database }) => host ?? database);
  const [names] = candidates.toSorted((one, other) => Object.keys(other).length - Object.keys(one).length);
  if (!names) return undefined;
  const { host, port, user, password, database } = names;
  // `.env` expands a variable as it is, so a password with a character such as `/` would break the URL.
  const fitsUrl = user !== undefined && password !== undefined && /^[\w.~-]+$/.test(env[password]!);
  const credentials = user ? `${reference(user)}${fitsUrl ? `:${reference(password)}` : ''}@` : '';
  const address = `${host ? reference(host) : 'localhost'}${port ? `:${reference(port)}` : ''}`;
  const urlLine = `DATABASE_URL=postgres://${credentials}${address}${database ? `/${reference(database)}` : ''}`;
  const lines =
    password && !fitsUrl ? `two lines to .env: PGPASSWORD=${reference(password)} and` : 'this line to .env:';
  return `Add --url, or to use ${host ?? database} and the variables beside it, add ${lines} ${urlLine}`;
}

function findVariables(prefix: string, env: NodeJS.ProcessEnv): VariableNames {
  const found = Object.entries(suffixesByPart).flatMap(([part, suffixes]) => {
    const name = suffixes.map((suffix) => `${prefix}_${suffix}`).find((candidate) => env[candidate]);
    return name === undefined ? [] : [[part, name]];
  });
  return Object.fromEntries(found) as VariableNames;
}

const reference = (name: string): string => `\${${name}}`;
