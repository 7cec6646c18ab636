import { spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packPackage } from '../consumer/support/tarball';

const root = join(__dirname, '../../..');
const folder = join(root, '.data/type-mistakes');

/** What a user writes beside `name`, and the option that the compiler must name. */
const mistakes = [
  ['...shared', 'retry'],
  ['attempts: 3', 'attempts'],
  ["backoff: { type: 'exponential' }", 'backoff'],
  ["jobId: 'a'", 'jobId'],
  ["sendTimeout: '5 minutes'", 'sendTimeout'],
  ["maxAttempts: '3'", 'maxAttempts'],
  ["orderingKey: 'orderId'", 'orderingKey'],
  ['tenant: (event) => event.shopId', 'shopId'],
  ["transactional: 'yes'", 'transactional'],
  ['notBefore: new Date()', 'notBefore'],
  ["batchSize: '100'", 'batchSize'],
  ["batchRetries: 'yes', batchSize: 100", 'batchRetries'],
  ['latestOnly: true', 'latestOnly'],
  ['perSecond: { max: 5 }', 'perSecond'],
] as const;

const uses = ['DeliveryHandler(paid', 'DeliveryHandler([paid, shipped]', 'EmailHandler(paid'];
const notOfEmails = ['retry', 'sendTimeout', 'maxAttempts', 'transactional'];
const cases = uses.flatMap((use) =>
  mistakes
    .filter(([, option]) => !use.startsWith('Email') || !notOfEmails.includes(option))
    .map(([text, option]) => ({ option, call: `${use}, { name: 'crm', ${text} });` })),
);

const head = [
  "import { deliveryEvent, DeliveryHandler } from 'nest-deliveries';",
  "import { EmailHandler } from 'nest-deliveries/email';",
  "const paid = deliveryEvent<{ orderId: string }>('paid');",
  "const shipped = deliveryEvent<{ orderId: string; parcel: string }>('shipped');",
  "const shared = { retry: { first: '5s' } };",
];

let errors: { line: number; column: number; text: string }[];

beforeAll(async () => {
  const libraries = join((await packPackage()).source, 'build/libs');
  const paths = {
    'nest-deliveries': [join(libraries, 'deliveries/src')],
    'nest-deliveries/migrations': [join(libraries, '../migrations')],
    'nest-deliveries/*': [join(libraries, '*/src')],
  };
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'mistakes.ts'), [...head, ...cases.map(({ call }) => call)].join('\n'));
  const config = { extends: join(root, 'tsconfig.json'), compilerOptions: { incremental: false, paths } };
  const files = ['mistakes.ts', join(__dirname, 'batch-handlers.ts')];
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ ...config, include: [], files }));
  const { stdout } = spawnSync(join(root, 'node_modules/.bin/tsc'), ['--noEmit', '--checkers', '1'], {
    cwd: folder,
    encoding: 'utf8',
  });
  errors = stdout.split(/^(?=\S)/m).map((text) => {
    const [, line, column] = /^mistakes\.ts\((\d+),(\d+)\)/.exec(text) ?? [];
    return { line: Number(line), column: Number(column), text };
  });
});

test('the compiler gives a method a list if and only if its handler has a batchSize', () => {
  expect(errors.filter(({ text }) => text.includes('batch-handlers.ts'))).toEqual([]);
});

test.each(cases.map((each, index) => ({ ...each, line: head.length + index + 1 })))(
  'the compiler marks or names $option in $call',
  ({ call, option, line }) => {
    const found = errors.filter((error) => error.line === line);
    expect(found).toHaveLength(1);
    const { column, text } = found[0]!;
    const marked = /^\w*/.exec(call.slice(column - 1))![0];
    expect(column - 1).toBeGreaterThanOrEqual(call.indexOf('{'));
    expect(marked === option || new RegExp(`'${option}\\b`).test(text) ? option : text).toBe(option);
  },
);
