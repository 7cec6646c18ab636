import { installOtherVersions } from './clients/install';

// The module watches transactions through the internals of their clients. So these specs run again with TypeORM 0.3, Prisma 6,
// Postgres.js 3, MikroORM 7 and Kysely 0.29.

const load = installOtherVersions('other-transactions');
for (const name of ['pg', 'typeorm', 'postgres', 'kysely', '@mikro-orm/postgresql']) {
  jest.doMock(name, () => load(name));
}
jest.doMock('../../../support/clients/prisma', () => ({
  openPrisma: (url: string, _load: unknown, _compiler: unknown, max?: number) =>
    jest.requireActual('../../../support/clients/prisma').openPrisma(url, load, 'query_compiler_bg', max),
}));

it('loads the other versions', () => {
  expect(require('typeorm')).toBe(load('typeorm'));
});

describe.each([
  './all-or-nothing.slow',
  './atomic/data-source.slow',
  './emit.slow',
  './held-back.slow',
  './isolation-and-role.slow',
  './late-work.slow',
  './leaving.slow',
  './ordinary-code/beside-the-mailer.slow',
  './ordinary-code/data-source-transaction.slow',
  './ordinary-code/ending-transactions.slow',
  './ordinary-code/full-pool.slow',
  './ordinary-code/other-connections.slow',
  './ordinary-code/refused-calls.slow',
  './unit-of-work.slow',
  '../../../handlers/transaction-packages.slow',
])('%s', (name) => {
  // Each spec expects a logger that no other one has mocked.
  afterAll(() => jest.restoreAllMocks());
  require(`${name}.spec`);
});
