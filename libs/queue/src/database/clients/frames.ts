// The functions of database clients that show in a call stack, as `Class.method`. Their names are private. The tests of
// refused calls and writes notice if one changes.

/** Whether TypeORM or Prisma runs a transaction in this function. */
export const runsClientTransaction = (name: string): boolean =>
  name === 'EntityManager.transaction' ||
  name === 'EntityPersistExecutor.execute' ||
  name.endsWith('._transactionWithCallback');

/** Whether TypeORM tells its subscribers of a transaction's end in this function. */
export const endsClientTransaction = (name: string): boolean => /\.(commit|rollback)Transaction$/.test(name);

/** Whether TypeORM writes the result of a read to its cache table in this function. */
export const cachesResult = (name: string): boolean => name.endsWith('.storeInCache');
