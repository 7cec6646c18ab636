const { findLongSpecs } = require('./test/support/long-specs.cjs');

// Nest 12 and a few other packages ship as ES modules only, which Jest can require() only from Node 24.9 on. @swc/jest turns both our
// TypeScript and these packages into CommonJS instead, so the tests run on every supported Node.
const esmOnly = [
  '@nestjs',
  '@prisma/orm-[a-z-]+',
  '@ark',
  'arkregex',
  'arktype',
  'uniku',
  '@noble',
  'jose',
  'postgres',
  'promise-breaker',
  '@fastify/middie',
  'path-to-regexp',
  ...(process.env.TEST_LONG || process.env.TEST_NEWEST ? ['@mikro-orm', 'drizzle-orm-1', 'kysely', 'svix'] : []),
];

const common = {
  // With one id, the projects of a checkout share their compiled files.
  id: require('node:crypto').hash('sha1', __dirname),
  rootDir: __dirname,
  roots: ['<rootDir>/test', '<rootDir>/libs', '<rootDir>/migrations', '<rootDir>/src'],
  testEnvironment: '<rootDir>/test/support/environment.cjs',
  runtime: '<rootDir>/test/support/runtime.cjs',
  moduleFileExtensions: ['ts', 'js', 'json'],
  modulePathIgnorePatterns: ['<rootDir>/build/', '<rootDir>/dist/', '<rootDir>/.data/'],
  transform: {
    '^.+\\.(ts|m?js)$': ['<rootDir>/test/support/swc-with-counters.cjs', require('./scripts/swc-options.cjs')],
  },
  transformIgnorePatterns: [`/node_modules/(?!(${esmOnly.join('|')})/)`],
  // Jest prints the time of files above this, in seconds.
  slowTestThreshold: 0,
  moduleNameMapper: {
    '^nest-deliveries$': '<rootDir>/libs/deliveries/src',
    '^nest-deliveries/migrations$': '<rootDir>/migrations',
    '^nest-deliveries/([^/]+)$': '<rootDir>/libs/$1/src',
  },
};

// A spec file's name decides its project: see test/README.md.
const quick = { displayName: 'quick', testRegex: '(?<!\\.slow|\\.e2e|\\.extended|\\.long)\\.spec\\.ts$' };
const slow = { displayName: 'slow', testRegex: '\\.slow\\.spec\\.ts$' };
// These take branches by chance, so they don't count for coverage.
const e2e = { displayName: 'e2e', testRegex: '\\.e2e\\.spec\\.ts$', coveragePathIgnorePatterns: ['.'] };
const extended = { ...e2e, displayName: 'extended', testRegex: '\\.extended\\.spec\\.ts$' };
// scripts/test-long.mjs passes the specs of a group.
const longSpecs = () => process.env.TEST_LONG_SPECS?.split(',') ?? findLongSpecs();
const long = () => ({ displayName: 'long', testRegex: longSpecs().map((path) => `/${path}$`) });

/** @type {import('jest').Config} */
module.exports = {
  projects: (process.env.TEST_LONG ? [long()] : [quick, slow, e2e, extended]).map((project) => ({
    ...common,
    ...project,
  })),
  globalSetup: '<rootDir>/test/support/global-setup.ts',
  globalTeardown: '<rootDir>/test/support/global-teardown.ts',
  // Where a mistake loses a delivery, sends it twice or opens a network, tests take every branch, or a comment
  // `istanbul ignore` gives the reason. Child processes of tests aren't counted. scripts/check-coverage.mjs adds up quick and slow.
  collectCoverageFrom: [
    'libs/queue/src/recording/{record,lease,rows}/*.ts',
    'libs/email/src/queue/insert-email.sql.ts',
    'libs/queue/src/workers/{claim,settle}/*.ts',
    'libs/queue/src/database/wake-up/{commit-reporter,commit-watch,pg-commits}.ts',
    'libs/outbound-http/src/address-policy/*.ts',
  ],
  coverageReporters: ['json'],
  reporters: ['default', '<rootDir>/test/support/times-reporter.cjs', '<rootDir>/test/support/hang-reporter.cjs'],
  // In ms. Generous, since only tests that hang wait that long; `until` fails earlier.
  testTimeout: process.env.TEST_LONG ? 2_400_000 : 180_000,
  testSequencer: '<rootDir>/test/support/sequencer.cjs',
  // More than the two cores of CI, because many tests wait for leases, timeouts and child processes.
  maxWorkers: 3,
  // In ms. On a busy machine, a worker with a large heap needs more than Jest's half second to exit. A worker with a
  // leaked handle never exits, so Jest still warns of it.
  workerGracefulExitTimeout: 10_000,
};
