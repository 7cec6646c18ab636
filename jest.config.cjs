// Nest 12 and a few other packages ship as ES modules only, which Jest can require() only from Node 24.9 on. @swc/jest turns both our
// TypeScript and these packages into CommonJS instead, so the tests run on every supported Node.
const esmOnly = [
  '@nestjs',
  'jose',
  'postgres',
  'promise-breaker',
  ...(process.env.TEST_LONG ? ['@mikro-orm', 'drizzle-orm-1', 'kysely'] : []),
];

const common = {
  rootDir: __dirname,
  roots: ['<rootDir>/test', '<rootDir>/libs', '<rootDir>/migrations', '<rootDir>/src'],
  testEnvironment: '<rootDir>/test/support/environment.cjs',
  moduleFileExtensions: ['ts', 'js', 'json'],
  modulePathIgnorePatterns: ['<rootDir>/build/', '<rootDir>/dist/', '<rootDir>/.data/'],
  transform: {
    '^.+\\.[tj]s$': ['<rootDir>/test/support/swc-with-counters.cjs', require('./test/support/swc-options.cjs')],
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

// Every spec file is in one of the projects core, rest and e2e, unless it is a long one. A new file belongs to its folder's.
const coreFiles = [
  '(deliveries|drain|handlers|lanes|options|order|outbound-http|races|wake-up)/',
  'webhooks/(forgeries|publish|vectors)\\.spec',
];
/** Files in those folders that would take too much of the three minutes of `npm test`. */
const slowFiles = [
  'deliveries/(clean-up|copies|operations|retry-after\\.|shutdown|slots|start-up|two-modules|unknown-channels)',
  'drain/drain',
  'handlers/(clients|hanging|inbox|leftovers|operators|settings|surrounding|trouble)',
  'lanes/(lanes|neighbours|tenants)',
  'order/(chain|commit-order|heads)',
  'races/(abandon|settle|transactions)\\.',
  'wake-up/(just-recorded|wake-up)',
];

const plain = '(?<!\\.e2e|\\.long)\\.spec\\.ts$';
const isCore = `.*/test/(?!${slowFiles.join('|')})(${coreFiles.join('|')})`;
const core = { displayName: 'core', testRegex: `^(?=${isCore}).*${plain}` };
const rest = { displayName: 'rest', testRegex: `^(?!${isCore}).*${plain}` };
const e2e = { displayName: 'e2e', testRegex: '\\.e2e\\.spec\\.ts$' };
const long = {
  displayName: 'long',
  testMatch: [
    '**/*.long.spec.ts',
    // These do more with TEST_LONG.
    '**/test/operations/browser/{jobs,looks}.e2e.spec.ts',
    '**/test/{channels/email,operations/story}/looks.e2e.spec.ts',
    '**/test/queue/faults/{hostile-random,replicas}.e2e.spec.ts',
    '**/test/operations/input/every-field.e2e.spec.ts',
    '**/test/queue/races/transactions.spec.ts',
  ],
};

/** @type {import('jest').Config} */
module.exports = {
  projects: (process.env.TEST_LONG ? [long] : [core, rest, e2e]).map((project) => ({ ...common, ...project })),
  globalSetup: '<rootDir>/test/support/global-setup.ts',
  globalTeardown: '<rootDir>/test/support/global-teardown.ts',
  // Where a mistake loses a delivery, sends it twice or opens a network, tests take every branch, or a comment
  // `istanbul ignore` gives the reason. Child processes of tests aren't counted. scripts/check-coverage.mjs adds up core and rest.
  collectCoverageFrom: [
    'libs/queue/src/{record,claim,settle}/*.ts',
    'libs/queue/src/transaction/{commit-watch,pg-commits}.ts',
    'libs/outbound-http/src/address-policy/*.ts',
  ],
  coverageReporters: ['json'],
  reporters: ['default', '<rootDir>/test/support/times-reporter.cjs'],
  // In ms. Generous, since only tests that hang wait that long; `until` fails earlier.
  testTimeout: process.env.TEST_LONG ? 2_400_000 : 180_000,
  testSequencer: '<rootDir>/test/support/sequencer.cjs',
  maxWorkers: 2,
};
