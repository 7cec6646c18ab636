// Each call adds a token to a list in its transaction, and removes that of a call that has ended. Otherwise the list
// would grow with each call, and an import would be quadratic.

let calls = 0;
/** By connection. */
const spent = new WeakMap<object, string[]>();
const kept = new WeakSet<object>();

/** Tokens are never reused, because the rollback of a savepoint brings back those that were removed in it. */
export const newToken = (): string => `;${(calls += 1).toString(36)};`;

/** A token that the next call can remove, or an empty string. */
export const takeSpentToken = (connection: object): string => spent.get(connection)?.pop() ?? '';

/** Only for a call that began with {@link takeSpentToken}, so that no more tokens wait than calls have run at once. */
export function spendToken(tx: { readonly connection: object; readonly token: string | null }): void {
  if (kept.has(tx)) return;
  if (!spent.has(tx.connection)) spent.set(tx.connection, []);
  spent.get(tx.connection)!.push(tx.token!);
}

/** For a call whose transaction goes to code of the application, which may use it after the call. */
export function keepToken<Tx extends object>(tx: Tx): Tx {
  kept.add(tx);
  return tx;
}
