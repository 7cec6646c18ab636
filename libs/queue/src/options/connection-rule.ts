import type { PoolConfig } from 'pg';
import { cleaned, isObject, type OptionPath, type Rule, secretLike, serverUrlIn } from '../../../options/src';

const scheme = /^postgres(ql)?:\/\//i;

const urlOrOptions = secretLike<string | PoolConfig>(
  (value) => (typeof value === 'string' ? scheme.test(value) : isObject(value)),
  'must be a PostgreSQL URL, or an object with options of pg',
  'Write, for example, connection: process.env.DATABASE_URL',
);

/** A PostgreSQL URL or options of `pg`. Errors show no part of a URL, which may contain a password. */
export const connection: Rule<string | PoolConfig, PoolConfig> = {
  read(value, at) {
    const given = urlOrOptions.read(typeof value === 'string' ? urlIn(value, at) : value, at);
    if (typeof given === 'string') return { connectionString: given };
    // `pg` also accepts an empty one, and the path of a socket.
    const { connectionString: url } = given;
    return typeof url === 'string' && /postgres(ql)?:\/\//.test(url)
      ? { ...given, connectionString: urlIn(url, at) }
      : given;
  },
};

type Place = Pick<OptionPath, 'refuseUnseen'>;

const example = 'Write postgres://user:password@host:5432/database';

/** Why a text is no URL for `pg`. The first match counts. */
const mistakes: readonly (readonly [pattern: RegExp, problem: string, advice: string])[] = [
  [/^$/, 'is empty', 'Set its variable, such as DATABASE_URL, to the URL of your database'],
  [
    /^prisma(\+postgres)?:/,
    "is a URL of Prisma's proxy, which only Prisma can use",
    "Use the database's direct URL, which begins with postgres://",
  ],
  [/^jdbc:/i, 'is a JDBC URL, which is for Java', example],
  [/^postgres(ql)?\+\w+:/i, 'names a driver after the +', example],
  [/(^|[\s;])(host|server|dbname|database)\s*=/i, 'is a list of settings, not a URL', example],
  [
    /\$[{(A-Z][^@]*$/,
    'has a variable that was not expanded',
    'Set that variable and refer to it as ${NAME} in a file that is expanded, or write its value',
  ],
  [scheme, 'has an invalid host or port', example],
];

function urlIn(given: string, at: Place): string {
  // The consoles of hosts offer the URL as a command, or as a line for `.env`.
  const url = serverUrlIn(cleaned(given).replace(/^(psql\s+|[A-Z_]+=)/, ''));
  // `pg` accepts a user without a host, for sockets.
  if (scheme.test(url) && URL.canParse(url.replace('@/', '@host/'))) return url;
  const mistake = mistakes.find(([pattern]) => pattern.test(url));
  return mistake ? at.refuseUnseen(mistake[1], mistake[2]) : url;
}

/** Like {@link connection}, where only a URL is possible. */
export function databaseUrlIn(given: string, at: Place): string {
  const url = urlIn(given, at);
  return scheme.test(url) ? url : at.refuseUnseen('is not a PostgreSQL URL', example);
}
