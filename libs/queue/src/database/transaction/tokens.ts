// A call such as `record` must not write after its transaction has ended. So it adds a token to a list in a setting of
// that transaction, and its statements write only while the token is there; see `isOpen` in `guarded-statement.ts`.
// These tokens have nothing to do with those of claims.
//
// Each call also removes the token of a call that has ended. Otherwise the list would grow with each call, and many
// calls in one transaction would take quadratic time.

/** The number of transaction tokens that this process has created. */
let tokenCount = 0;
/** The tokens of the calls that have ended, by connection. Later calls remove them from the transaction's list. */
const spentTokens = new WeakMap<object, string[]>();

/**
 * Creates the fencing token for one call in a transaction. Tokens are never reused, because the rollback of a savepoint
 * brings back those that were removed in it. The list is searched as text, so the semicolons keep one token from
 * matching a part of another.
 */
export const newToken = (): string => `;${(tokenCount += 1).toString(36)};`;

/** Returns the token of an ended call, for the next call to remove, or an empty string if there is none. */
export const takeSpentToken = (connection: object): string => spentTokens.get(connection)?.pop() ?? '';

/**
 * Queues the token of an ended call for removal. Use this only for a call that began with {@link takeSpentToken}, so
 * that no more tokens wait than calls have run at once.
 */
export function spendToken(connection: object, token: string): void {
  const tokens = spentTokens.get(connection) ?? [];
  tokens.push(token);
  spentTokens.set(connection, tokens);
}
