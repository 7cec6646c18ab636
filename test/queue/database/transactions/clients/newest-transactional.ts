/**
 * Makes the spec file load typeorm-transactional 0.6, whose stores differ from those of 0.5. Call it before anything
 * loads the package.
 *
 * @param storageDriver replaces the choice of each application
 */
export function useNewestTransactional(storageDriver: 'ASYNC_LOCAL_STORAGE' | 'CLS_HOOKED'): void {
  const library = require('typeorm-transactional-0.6');
  jest.doMock('typeorm-transactional', () => ({
    ...library,
    initializeTransactionalContext: () => library.initializeTransactionalContext({ storageDriver }),
  }));
  jest.doMock('typeorm-transactional/dist/common', () => require('typeorm-transactional-0.6/dist/common'));
  afterAll(() => require('cls-hooked').reset());
}

/** Runs the specs that depend most on the package's storage. */
export function testNewestTransactional(storageDriver: 'ASYNC_LOCAL_STORAGE' | 'CLS_HOOKED'): void {
  useNewestTransactional(storageDriver);
  describe.each([
    '../all-or-nothing.slow',
    '../atomic/data-source.slow',
    '../emit.slow',
    '../late-work.slow',
    '../leaving.slow',
    '../ordinary-code/data-source-transaction.slow',
    '../ordinary-code/ending-transactions.slow',
    '../ordinary-code/other-connections.slow',
    '../../../../handlers/transaction-packages.slow',
  ])('%s', (name) => {
    // Each spec expects a logger that no other one has mocked.
    afterAll(() => jest.restoreAllMocks());
    require(`${name}.spec`);
  });
}
