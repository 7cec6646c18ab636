import { DeliveriesError, InvalidRequestError, isUnreachable, refusalOf, shortageOf } from '../../queue/src';
import type { CappedCount } from '../../operations/src';
import { printable } from '../../options/src';

/** Prints a JSON document. Control characters in strings are escaped, which is valid JSON. Line breaks are kept. */
export const printJson = (value: unknown): void => print(`${JSON.stringify(value, null, 2)}\n`);

/** Whether a person reads the output. What goes to a file or pipe keeps its format, because scripts parse it. */
export const isTerminal = (): boolean => process.stdout.isTTY;

/**
 * Prints a table with headings. Long cells are truncated in a terminal, but not in a file or pipe. `console.table`
 * would draw boxes and quote every text.
 */
export function printTable(
  headings: readonly string[],
  rows: readonly (readonly unknown[])[],
  maxCellWidth = 48,
): void {
  const maxWidth = isTerminal() ? maxCellWidth : Infinity;
  const cells = [headings, ...rows].map((row) => row.map(formatValue));
  const widths = columnWidths(cells).map((width) => Math.min(width, maxWidth));
  print(cells.map((row) => `${formatRow(row, widths)}\n`).join(''));
}

/** The space between two columns of a table. */
export const columnGap = '  ';

/** Returns the length of the longest cell in each column of a table. */
export const columnWidths = (rows: readonly (readonly string[])[]): number[] =>
  rows.reduce<number[]>((widths, row) => row.map((cell, column) => Math.max(widths[column] ?? 0, cell.length)), []);

/** Pads or truncates each cell of a row to the width of its column. */
export function formatRow(row: readonly string[], widths: readonly number[]): string {
  const fitted = row.map((cell, column) => truncate(cell, widths[column]!).padEnd(widths[column]!));
  return fitted.join(columnGap).trimEnd();
}

/** Formats a count, with `+` if counting stopped at its limit. */
export const cappedCountText = ({ count, capped }: CappedCount): string => `${count}${capped ? '+' : ''}`;

/** Prints one name and value per line. */
export function printFields(fields: readonly (readonly [string, unknown])[]): void {
  const width = Math.max(...fields.map(([name]) => name.length)) + 2;
  print(fields.map(([name, value]) => `${name.padEnd(width)}${formatValue(value)}\n`).join(''));
}

/**
 * Prints text with all control characters escaped, except line breaks. For lines with users' text, use
 * {@link printLines}.
 */
export const print = (text: string): void => void process.stdout.write(text.split('\n').map(printable).join('\n'));

/** Prints each text as one line, even if it contains line breaks. */
export const printLines = (...lines: readonly string[]): void =>
  print(lines.map((line) => `${printable(line)}\n`).join(''));

/** Prints an error's stack with each line indented, so that its message can't pass for the command's own output. */
export const printStack = (stack: string): void => printLines(...stack.split('\n').map((line) => `  | ${line}`));

/** Prints one line on standard error. */
export const printNote = (text: string): void => void process.stderr.write(`nest-deliveries: ${printable(text)}\n`);

/** Formats a value for a table cell or a field: `-` if it is missing, dates in ISO form, and objects as JSON. */
export function formatValue(value: unknown): string {
  if (value === null || value === undefined) return '-';
  if (value instanceof Date) return value.toISOString();
  return printable(typeof value === 'string' ? value : JSON.stringify(value));
}

/** Shortens a text to `maxLength` characters, with an ellipsis at its end. */
const truncate = (text: string, maxLength: number): string =>
  text.length > maxLength ? `${text.slice(0, maxLength - 1)}…` : text;

/** Exit codes of the commands. */
export const exitCodes = { done: 0, failed: 1, usage: 2 } as const;

/**
 * Exits with 0 after help and with 2 after wrong usage. Commander's default is 1, which `migrate --status` uses for an
 * outdated schema.
 */
export function exitAfterUsage(error: Error): never {
  // Exiting immediately is safe: nothing else is running, and the usage text fits into the buffer of a pipe.
  process.exit((error as { exitCode?: number }).exitCode === 0 ? exitCodes.done : exitCodes.usage);
}

/**
 * Prints one line on standard error and sets the exit code: 2 for invalid arguments, otherwise 1. It doesn't call
 * `process.exit()`, which would cut off output that a slow reader of a pipe has not read yet.
 */
export function reportFailure(error: unknown): void {
  process.stderr.write(`nest-deliveries: ${describeFailure(error)}\n`);
  process.exitCode = error instanceof InvalidRequestError ? exitCodes.usage : exitCodes.failed;
}

/** Describes a command's error in one line, which begins with the cause if that is the connection to PostgreSQL. */
function describeFailure(error: unknown): string {
  const refusal = refusalOf(error);
  if (refusal) return `${refusal.reason.problem}: ${refusal.message}. ${refusal.reason.action}`;
  const cause = shortageOf(error)?.problem.slice(0, -1) ?? 'PostgreSQL cannot be reached';
  const where = !(error instanceof DeliveriesError) && isUnreachable(error) ? `${cause}: ` : '';
  return `${where}${formatError(error)}`;
}

/** Formats an error as one line. */
function formatError(error: unknown): string {
  // If a host name has several addresses, Node throws an AggregateError without a message, with one error per address.
  if (error instanceof AggregateError && error.message === '') return error.errors.map(formatError).join('; ');
  const reason = error instanceof Error && error.message !== '' ? error.message : String(error);
  return printable(reason.replaceAll(/\s+/g, ' ').trim());
}

/** How long open connections may take to close after all output is written. A frozen connection never closes. */
const closeTimeoutMs = 500;

/** Exits after all output is written, even if a frozen connection would keep the process alive. */
export function endAfterOutput(): void {
  const end = (): void => void setTimeout(() => process.exit(), closeTimeoutMs).unref();
  process.stdout.write('', () => process.stderr.write('', end));
}

/** Quotes a text as one argument for a POSIX shell, if it needs quotes. */
export const shellQuoted = (text: string): string =>
  /^[\w.:/@-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
