import { askAdapters } from '../clients/registry';
import { replaceMethod } from '../clients/watch';

/**
 * Runs `work` before `tx.commit()`, which doesn't commit if it rejects.
 *
 * @returns the function that ends this; undefined if the client has no such method
 */
export function beforeCommitMethod(tx: object, work: () => Promise<void>): (() => void) | undefined {
  if (!askAdapters(tx, (adapter, given) => adapter.hasCommitMethod?.(given))) return undefined;
  return replaceMethod(tx, 'commit', (commit, given) => work().then(() => commit(...given)));
}
