import { isUtf8 } from 'node:buffer';
import { readFileSync, statSync } from 'node:fs';
import { parse } from 'dotenv';

/** Returns the value of an environment variable, or undefined if it is not set. */
type Lookup = (name: string) => string | undefined;

/**
 * Expands `${NAME}` and forms such as `${NAME:-default}`, from the inside out. Any other `$` may be part of a password,
 * so it stays.
 */
function expandVariables(text: string, valueOf: Lookup): string {
  // The text before each `${` that is still open, from the outermost.
  const enclosing: string[] = [];
  let current = '';
  for (const part of text.split(/(\$\{|\})/)) {
    if (part === '${') {
      enclosing.push(current);
      current = part;
      continue;
    }
    current += part;
    const before = part === '}' ? enclosing.pop() : undefined;
    if (before !== undefined) current = before + resolveReference(current, valueOf);
  }
  return enclosing.join('') + current;
}

/**
 * Returns the value of one reference such as `${NAME:-default}`, as a shell would. A reference without a value stays as
 * it is.
 */
function resolveReference(reference: string, valueOf: Lookup): string {
  const [, name, colon, operator, word = ''] = /^\$\{(\w+)(?:(:?)([-=+?])(.*))?\}$/s.exec(reference) ?? [];
  if (name === undefined) return reference;
  const value = colon ? valueOf(name) || undefined : valueOf(name);
  if (operator === '+') return value === undefined ? '' : word;
  return value ?? (operator === '-' || operator === '=' ? word : reference);
}

/** Matches a `DATABASE_URL` without quotes that has a `#` in its password. */
const cutOffUrlPattern = /^\s*(?:export\s+)?DATABASE_URL\s*=\s*[^\s"'`#]+#\S*@/m;

/**
 * Reads the variables of a `.env` file with dotenv, as `@nestjs/config` does.
 *
 * @throws Error if the file is not UTF-8, or dotenv would cut off the URL of the database
 */
function readEnvFile(path: string): Map<string, string> {
  const bytes = readFileSync(path);
  // English text in UTF-16 without a byte order mark is valid UTF-8, with a NUL beside each letter.
  if (!isUtf8(bytes) || bytes.includes(0)) {
    throw new Error(`${path} is not UTF-8, or has a NUL character. Save it as UTF-8.`);
  }
  const text = new TextDecoder().decode(bytes);
  // The start of the password would be taken for a host or a port, and appear in an error.
  if (cutOffUrlPattern.test(text)) {
    throw new Error(`DATABASE_URL in ${path} has a # in its password, which begins a comment. Write it as %23.`);
  }
  return new Map(Object.entries(parse(text)));
}

/**
 * Adds the variables of a `.env` file, if it exists, as tools such as Prisma do. Variables that are already set win.
 *
 * @returns the names that it has added
 */
export function loadEnvFile(path: string, env: NodeJS.ProcessEnv): Set<string> {
  // Python's virtual environments are often a folder of this name.
  if (!statSync(path, { throwIfNoEntry: false })?.isFile()) return new Set();
  const inFile = readEnvFile(path);
  const set = new Map(Object.entries(env));
  const valueOf = (name: string, within: readonly string[]): string | undefined => {
    const written = within.includes(name) ? undefined : inFile.get(name);
    return set.get(name) ?? (written && expandVariables(written, (other) => valueOf(other, [...within, name])));
  };
  for (const name of inFile.keys()) env[name] = valueOf(name, []);
  return new Set([...inFile.keys()].filter((name) => set.get(name) === undefined));
}
