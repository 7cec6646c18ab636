import { cachesResult, endsClientTransaction, nameOfFrame, runsClientTransaction } from '../clients/frames';
import { getAsyncValue, withAsyncValue } from '../../core/process/async-values';
import { AdoptedTransaction } from './adopted-transaction';
import { Scope } from './scope';

// The functions in this file tell whether a transaction awaits the calling code. V8's call stack lists the async
// functions that await a call, as long as each promise between them has only one `await` or `then`.

/** How many frames of a call stack are read. V8's default of 10 ends inside the database client. */
const maxFrames = 200;

/** Its method marks the place in a call stack where code has left its transactions. Minifiers keep a method's name. */
const marker = {
  async awaitOutsideTransactions(result: Promise<unknown>): Promise<unknown> {
    return await result;
  },
};

const isLeavingFrame = (name: string): boolean => name === marker.awaitOutsideTransactions.name;
const isScopeFrame = (name: string): boolean => name === Scope.prototype.runTransactionCallback.name;

/** Calls `work`, and hides the transactions that await it from the other functions of this file. */
export function hideAwaitingTransactions<T>(work: () => T): T {
  const result = withAsyncValue(marker, true, work);
  // A subclass of Promise, such as that of `emit`, may have its own behaviour.
  const isPlainPromise = result instanceof Promise && result.constructor === Promise;
  return isPlainPromise ? (marker.awaitOutsideTransactions(result) as T) : result;
}

/** Finds the innermost transaction that awaits the calling code: one of TypeORM or Prisma, or one of a module. */
export function findAwaitingTransaction(): 'client' | 'module' | undefined {
  const names = readCallStack();
  const visible = getAsyncValue(marker) ? names.slice(0, names.findIndex(isLeavingFrame) + 1) : names;
  const found = visible.find(
    (name) => runsClientTransaction(name) || endsClientTransaction(name) || isScopeFrame(name),
  );
  if (found === undefined || endsClientTransaction(found)) return undefined;
  return isScopeFrame(found) ? 'module' : 'client';
}

/** Whether the callback of a module's transaction awaits the calling code. */
export const isScopeAwaiting = (): boolean => readCallStack().some(isScopeFrame);

/** Whether the database client is about to write the result of a read to its cache table. */
export const isCacheWrite = (): boolean => readCallStack().some(cachesResult);

/** Counts the levels of adopted transactions that await the calling code, including those that it has left. */
export const countAwaitingLevels = (): number =>
  readCallStack().filter((name) => name === AdoptedTransaction.prototype.runAdoptedCallback.name).length;

/** Returns the functions of the call stack by {@link nameOfFrame}, innermost first. It avoids the cost of source maps. */
function readCallStack(): string[] {
  const prepareStackTrace: unknown = Reflect.get(Error, 'prepareStackTrace');
  const { stackTraceLimit } = Error;
  Reflect.set(Error, 'stackTraceLimit', maxFrames);
  Reflect.set(Error, 'prepareStackTrace', toFunctionNames);
  const names: unknown = new Error().stack;
  Reflect.set(Error, 'prepareStackTrace', prepareStackTrace);
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  // With `--frozen-intrinsics`, the stack stays a string.
  return Array.isArray(names) ? (names as string[]) : [];
}

const toFunctionNames = (_: Error, frames: NodeJS.CallSite[]): string[] => frames.map(nameOfFrame);
