// The functions of database clients that show in a call stack. Their names are private. The tests of refused calls and
// writes notice if one changes.

/** Returns the name of a frame's function, and also that of its class if the function's own is a common one. */
export function nameOfFrame(frame: NodeJS.CallSite): string {
  const name = frame.getFunctionName() ?? '';
  return name === 'transaction' || name === 'execute' ? `${frame.getTypeName()}.${name}` : name;
}

/** Whether TypeORM or Prisma runs a transaction in this function. */
export const runsClientTransaction = (name: string): boolean =>
  name === 'EntityManager.transaction' ||
  name === 'EntityPersistExecutor.execute' ||
  name === '_transactionWithCallback';

/** Whether TypeORM tells its subscribers of a transaction's end in this function. */
export const endsClientTransaction = (name: string): boolean =>
  name === 'commitTransaction' || name === 'rollbackTransaction';

/** Whether TypeORM writes the result of a read to its cache table in this function. */
export const cachesResult = (name: string): boolean => name === 'storeInCache';
