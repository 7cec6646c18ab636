// Each call adds a token to a list in its transaction, and removes that of a call that has ended. Otherwise the list
// would grow with each call, and an import would be quadratic.

/** The number of transaction tokens that this process has created. */
let tokenCount = 0;
/** The tokens of the calls that have ended, by connection. Later calls remove them from the transaction's list. */
const spentTokens = new WeakMap<object, string[]>();

/**
 * Creates the fencing token for one call in a transaction. Tokens are never reused, because the rollback of a savepoint
 * brings back those that were removed in it.
 */
export const newToken = (): string => `;${(tokenCount += 1).toString(36)};`;

/** Returns the token of an ended call, for the next call to remove, or an empty string if there is none. */
export const takeSpentToken = (connection: object): string => spentTokens.get(connection)?.pop() ?? '';

/**
 * Queues the token of an ended call for removal. Use this only for a call that began with {@link takeSpentToken}, so
 * that no more tokens wait than calls have run at once.
 */
export function spendToken(tx: { readonly connection: object; readonly token: string | null }): void {
  const tokens = spentTokens.get(tx.connection) ?? [];
  tokens.push(tx.token!);
  spentTokens.set(tx.connection, tokens);
}
