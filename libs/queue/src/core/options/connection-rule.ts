import type { PoolConfig } from 'pg';
import {
  trimAndUnquote,
  isObject,
  type OptionPath,
  type Rule,
  secretLike,
  cleanServerUrl,
} from '../../../../options/src';

/** Matches the start of a PostgreSQL URL. */
const postgresSchemePattern = /^postgres(ql)?:\/\//i;

/** Checks that `connection` is a PostgreSQL URL or an object, without showing its value in errors. */
const urlOrOptions = secretLike<string | PoolConfig>(
  (value) => (typeof value === 'string' ? postgresSchemePattern.test(value) : isObject(value)),
  'must be a PostgreSQL URL, or an object with options of pg',
  'Write, for example, connection: process.env.DATABASE_URL',
);

/**
 * The rule for the option `connection`: a PostgreSQL URL or options of `pg`. Errors show no part of a URL, which may
 * contain a password.
 */
export const connection: Rule<string | PoolConfig, PoolConfig> = {
  read(value, at) {
    const given = urlOrOptions.read(typeof value === 'string' ? cleanDatabaseUrl(value, at) : value, at);
    if (typeof given === 'string') return { connectionString: given };
    // `pg` also accepts an empty connection string, and the path of a socket.
    const { connectionString: url } = given;
    return typeof url === 'string' && /postgres(ql)?:\/\//.test(url)
      ? { ...given, connectionString: cleanDatabaseUrl(url, at) }
      : given;
  },
};

/** Throws an error about an option without showing its value. */
type SecretOptionPath = Pick<OptionPath, 'refuseSecret'>;

/** The advice in errors about a malformed database URL. */
const urlFormatAdvice = 'Write postgres://user:password@host:5432/database';

/** Common mistakes in a database URL, each with its problem and advice for the error. The first match counts. */
const urlMistakes: readonly (readonly [pattern: RegExp, problem: string, advice: string])[] = [
  [/^$/, 'is empty', 'Set its variable, such as DATABASE_URL, to the URL of your database'],
  [
    /^prisma(\+postgres)?:/,
    "is a URL of Prisma's proxy, which only Prisma can use",
    "Use the database's direct URL, which begins with postgres://",
  ],
  [/^jdbc:/i, 'is a JDBC URL, which is for Java', urlFormatAdvice],
  [/^postgres(ql)?\+\w+:/i, 'names a driver after the +', urlFormatAdvice],
  [/(^|[\s;])(host|server|dbname|database)\s*=/i, 'is a list of settings, not a URL', urlFormatAdvice],
  [
    /\$[{(A-Z][^@]*$/,
    'has a variable that was not expanded',
    'Set that variable and refer to it as ${NAME} in a file that is expanded, or write its value',
  ],
  [postgresSchemePattern, 'has an invalid host or port', urlFormatAdvice],
];

/** Matches a parameter of a database URL whose value may contain an `@`, such as a user's email address. */
const freeTextParameterPattern = /(?<=[?&])(?:user|password|host|options|\w*application_name|ssl\w+)=[^&]*/g;

/** Whether a part of the password may have been taken for the host or the port, which errors and logs name. */
const hasAtSignAfterHost = (url: string): boolean =>
  /^\w+:\/\/[^/?]*[/?].*@/s.test(url.replaceAll(freeTextParameterPattern, ''));

/** Cleans up a pasted database URL, and throws an options error for a known mistake. Any other text is returned. */
function cleanDatabaseUrl(given: string, at: SecretOptionPath): string {
  // The consoles of hosting providers offer the URL as a command, or as a line for `.env`.
  const url = cleanServerUrl(trimAndUnquote(given).replace(/^(psql\s+|[A-Z_]+=)/, ''));
  if (postgresSchemePattern.test(url) && hasAtSignAfterHost(url)) {
    return at.refuseSecret(
      'has an @ after its host, so its password may contain a character that ends the host',
      'Encode the password: @ is %40, / is %2F, ? is %3F, and # is %23',
    );
  }
  // `pg` accepts a user without a host, for sockets.
  if (postgresSchemePattern.test(url) && URL.canParse(url.replace('@/', '@host/'))) return url;
  const mistake = urlMistakes.find(([pattern]) => pattern.test(url));
  if (!mistake) return url;
  const [, problem, advice] = mistake;
  return at.refuseSecret(problem, advice);
}

/** Validates a PostgreSQL URL, and returns it cleaned up. Unlike {@link connection}, it accepts no options of `pg`. */
export function parseDatabaseUrl(given: string, at: SecretOptionPath): string {
  const url = cleanDatabaseUrl(given, at);
  return postgresSchemePattern.test(url) ? url : at.refuseSecret('is not a PostgreSQL URL', urlFormatAdvice);
}
