import { readFileSync, statSync } from 'node:fs';

/** A pattern for a value in double quotes, single quotes or backticks. */
const quotedValuePattern = ['"', "'", '`']
  .map((quote) => String.raw`${quote}(?:\\${quote}|[^${quote}])*${quote}`)
  .join('|');
/** A pattern for white space other than a line break. */
const blank = String.raw`[^\S\n]`;
/** Matches one `NAME=value` of a `.env` file, and captures the name and the value. */
const assignment = new RegExp(
  String.raw`^${blank}*(?:export\s+)?([\w.-]+)(?:${blank}*=|:${blank})${blank}*(${quotedValuePattern}|[^#\n]*)${blank}*(?:#.*)?$`,
  'gm',
);

/**
 * Parses the text of a `.env` file, in the format of dotenv. `parseEnv` of Node 20 loses the variable after a line of
 * spaces or an indented comment.
 */
function parseEnvFile(text: string): Map<string, string> {
  const variables = new Map<string, string>();
  for (const [, name, written] of text.replaceAll(/\r\n?/g, '\n').matchAll(assignment)) {
    if (name === undefined || written === undefined) continue;
    const value = written.trim().replace(/^(["'`])(.*)\1$/s, '$2');
    variables.set(name, written.startsWith('"') ? value.replaceAll('\\n', '\n').replaceAll('\\r', '\r') : value);
  }
  return variables;
}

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

/** The encodings of a `.env` file, by its byte order mark. Windows PowerShell writes UTF-16. */
const encodings: Readonly<Record<string, string>> = { fffe: 'utf-16le', feff: 'utf-16be' };

/**
 * Adds the variables of a `.env` file, if it exists, as tools such as Prisma do. Variables that are already set win.
 *
 * @returns the names that it has added
 */
export function loadEnvFile(path: string, env: NodeJS.ProcessEnv): Set<string> {
  // Python's virtual environments are often a folder of this name.
  if (!statSync(path, { throwIfNoEntry: false })?.isFile()) return new Set();
  const bytes = readFileSync(path);
  // The decoder removes a byte order mark.
  const text = new TextDecoder(encodings[bytes.toString('hex', 0, 2)] ?? 'utf-8').decode(bytes);
  // Without quotes, a `#` in the password of a URL would begin a comment.
  const quoted = text.replaceAll(/^([^#=\n]+=[ \t]*)([\w+]+:\/\/[^\s@']*#[^\s']*@[^\s']+)(?=\s|$)/gm, "$1'$2'");
  const inFile = parseEnvFile(quoted);
  const set = new Map(Object.entries(env));
  const valueOf = (name: string, within: readonly string[]): string | undefined => {
    const written = within.includes(name) ? undefined : inFile.get(name);
    return set.get(name) ?? (written && expandVariables(written, (other) => valueOf(other, [...within, name])));
  };
  for (const name of inFile.keys()) env[name] = valueOf(name, []);
  return new Set([...inFile.keys()].filter((name) => set.get(name) === undefined));
}
