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

function urlIn(given: string, at: OptionPath): string {
  // The consoles of hosts offer the URL as a command, or as a line for `.env`.
  const url = serverUrlIn(cleaned(given).replace(/^(psql\s+|[A-Z_]+=)/, ''));
  if (url === '')
    return at.refuseUnseen('is empty', 'Set its variable, such as DATABASE_URL, to the URL of your database');
  if (/^prisma(\+postgres)?:/.test(url)) {
    const advice = "Use the database's direct URL, which begins with postgres://";
    return at.refuseUnseen("is a URL of Prisma's proxy, which only Prisma can use", advice);
  }
  // `pg` accepts a user without a host, for sockets.
  if (!scheme.test(url) || URL.canParse(url.replace('@/', '@host/'))) return url;
  return at.refuseUnseen('has an invalid host or port', 'Write postgres://user:password@host:5432/database');
}
