import { installOtherVersions } from './clients/install';

// TypeORM 0.3.20 doesn't await its subscribers before a statement, so these specs run again with it.
// `failed-transactions` doesn't, because after a failed RELEASE this version rolls back the outer transaction too.

const load = installOtherVersions('oldest-typeorm');
jest.doMock('typeorm', () => load('typeorm-oldest'));
jest.doMock('pg', () => load('pg'));

it('loads the oldest version', () => {
  expect(require('typeorm')).toBe(load('typeorm-oldest'));
});

describe.each([
  './atomic/data-source.slow',
  './default-isolation.slow',
  './emit.slow',
  './leaving.slow',
  './ordinary-code/data-source-keys.slow',
  './ordinary-code/data-source-transaction.slow',
  './ordinary-code/ending-transactions.slow',
  './ordinary-code/other-connections.slow',
  './unawaited-calls.slow',
])('%s', (name) => {
  // Each spec expects a logger that no other one has mocked.
  afterAll(() => jest.restoreAllMocks());
  require(`${name}.spec`);
});
