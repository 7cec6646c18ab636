// A call enters a transaction by adding its token to a list in that transaction. To save a round trip, the same
// statement can also do the call's first write. This file has the three forms of that statement.
import { textColumns } from '../clients/reshaped-results';
import type { GuardedFunction } from '../connections/guarded-function';
import { enterColumn, type GuardedStatement, readEntered } from '../connections/guarded-statement';
import { prepared, type PreparedStatement } from '../connections/host-connection';
import type { CallerTransaction } from './caller-transaction';

/**
 * A statement that enters the transaction and writes, in one round trip. It takes the token, the module's home, and
 * then `values`. It returns `<xid>=<answer>`, or `<xid> <home>` if it could not safely write.
 */
export interface Shortcut {
  readonly statement: GuardedStatement;
  readonly values: readonly (string | null)[];
}

/** A write that can be combined with entering the transaction. */
export type FirstWrite = FunctionCall | ShortcutCall;

/** A write that has a {@link Shortcut}, and needs a second statement if that could not write. */
export interface ShortcutCall {
  readonly kind: 'shortcut';
  readonly shortcut: Shortcut;
  /** Runs the write in a transaction that has been entered, and returns its answer. */
  runIn(tx: CallerTransaction): Promise<string>;
}

/** A call of a database function in the module's schema. */
export interface FunctionCall {
  readonly kind: 'function';
  readonly function: GuardedFunction;
  /** Returns the function's argument as JSON. */
  argument(): string;
  /** A cheaper `guardedCall` with the same effect. Without a home, it only checks the token. */
  readonly shortcut?: Shortcut | undefined;
}

/**
 * Runs a first write that entering has not run, and returns its answer.
 *
 * @throws TransactionRequiredError if the transaction or savepoint has ended
 */
export const writeAfterEntering = (tx: CallerTransaction, first: FirstWrite): Promise<string> =>
  first.kind === 'function' ? callIn(tx, first) : first.runIn(tx);

/**
 * Calls a database function in a transaction that has been entered, and returns the function's result.
 *
 * @throws TransactionRequiredError if the transaction or savepoint has ended
 */
export function callIn(tx: CallerTransaction, call: FunctionCall): Promise<string> {
  const { shortcut } = call;
  return shortcut
    ? tx.answer(shortcut.statement, [tx.token, null, ...shortcut.values])
    : tx.answer(call.function.statement, [tx.token, call.argument()]);
}

/** What a call learns by entering its transaction. */
export interface EntryResult {
  /** PostgreSQL's id of the transaction. */
  readonly xid?: string | undefined;
  /** Identifies the transaction's database and table of deliveries. A shortcut omits it if it has an answer. */
  readonly home?: string | undefined;
  /** The result of the first write, if the statement has run it. */
  readonly answer?: string | null | undefined;
}

/** One form of the statement that enters a transaction, with its values. */
export interface EntryStatement {
  readonly statement: PreparedStatement;
  readonly values: (string | null)[];
  readonly columns: readonly string[];
  /** Whether the statement also tries the first write. */
  readonly writes: boolean;
  read(rows: readonly object[]): EntryResult;
}

/** The values with which each form begins. */
export interface EntryValues {
  /** The call's new token. */
  readonly token: string;
  /** The module's home, if it is known. The statement writes only if the transaction has the same one. */
  readonly home: string | null;
}

/** Builds the SQL of {@link plainEntry}. */
export const plainEntrySql = (schema: string): PreparedStatement =>
  prepared('deliveries_enter', `SELECT ${enterColumn(schema, '$2')}`);

/**
 * The form that only enters the transaction.
 *
 * @param spentToken the token of an ended call, which it removes from the list
 */
export const plainEntry = (
  statement: PreparedStatement,
  { token }: EntryValues,
  spentToken: string,
): EntryStatement => ({
  statement,
  values: [token, spentToken],
  columns: ['entered'],
  writes: false,
  read: (rows) => readEntered(textColumns(rows, ['entered'])[0] ?? '', token),
});

/** The form that also calls a database function. It is safe in a database that lacks that function. */
export const functionEntry = (
  call: FunctionCall,
  { token, home }: EntryValues,
  spentToken: string,
): EntryStatement => ({
  statement: call.function.opening,
  values: [token, home, call.argument(), spentToken],
  columns: ['answer', 'entered'],
  writes: true,
  read(rows) {
    const [answer, entered] = textColumns(rows, ['answer', 'entered']);
    return { answer, ...readEntered(entered ?? '', token) };
  },
});

/** The cheapest form. It names one of the module's functions, which would abort a transaction of another database. */
export const shortcutEntry = ({ statement, values }: Shortcut, { token, home }: EntryValues): EntryStatement => ({
  statement: statement.answered as PreparedStatement,
  values: [token, home, ...values],
  columns: ['answer'],
  writes: true,
  read(rows) {
    const [text] = textColumns(rows, ['answer']);
    return /^(?<xid>\d+)(?:=(?<answer>.+)| (?<home>.+))$/s.exec(text ?? '')?.groups ?? {};
  },
});
