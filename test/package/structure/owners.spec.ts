import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformSync } from '@swc/core';
import packageJson from '../../../package.json';

const libs = join(__dirname, '../../../libs');
const sources = readdirSync(libs, { recursive: true, encoding: 'utf8' })
  .filter((path) => /^[^/]+\/src\/.*\.ts$/.test(path))
  .toSorted()
  .map((path) => ({ path, text: readFileSync(join(libs, path), 'utf8') }));

/** An UPDATE or MERGE of the table, or an INSERT that may become an UPDATE, however its schema is written. */
const table = String.raw`(?:ONLY\s+)?(?:\S+\.)?"?deliveries"?(?![\w."])`;
const update = new RegExp(
  String.raw`\bUPDATE\s+${table}[^;\`]*?\bSET\b|\bMERGE\s+INTO\s+${table}|\bINSERT\s+INTO\s+${table}[^;\`]*?\bDO\s+UPDATE`,
  'i',
);

// If this fails, add the change to libs/queue/src/upkeep/change.
test('only the queue updates deliveries', () => {
  const libraries = sources.filter(({ text }) => update.test(text)).map(({ path }) => path.split('/')[0]);
  expect([...new Set(libraries)]).toEqual(['queue']);
});

/** Code that knows how a handler is stored. */
const handlerFormats: Record<string, RegExp> = {
  'spells a channel': /['"`]handlers['"`]|\bemail\\?\.handlers|(?:['"`}\\]|handlers)\.incoming\b/,
  'parses a stored name': new RegExp(
    [
      String.raw`(?:destination|orderingKey|ordering_key|\.key)[!?]?\.(?:split|slice|substring|match|replace|indexOf|startsWith|endsWith)\(`,
      String.raw`\.exec\([^)]*destination`,
      String.raw`\b(?:split_part|substr|substring|left|strpos|starts_with|regexp_\w+)\((?:\S+\.)?(?:destination|ordering_key|key|tenant)\b`,
      String.raw`destination (?:LIKE|~) (?!\$\w)`,
    ].join('|'),
    'i',
  ),
  'builds a stored name':
    /latest only:|(?:name|lane|handler)\}? \|\| '(?:!| | \(%?)'|name \|\| '\/'|destination: `\$\{[^}]*\} \(/,
};

const formatsIn = (line: string): string[] =>
  /^\s*(?:\/\/|\/?\*)/.test(line) ? [] : Object.keys(handlerFormats).filter((name) => handlerFormats[name]!.test(line));

/** The word `handlers` where it names no channel. */
const otherMeanings: Record<string, string> = {
  'admin/src/api/admin.controller.ts': `@Get('handlers')`,
  'admin/src/api/api-types.ts': `ProcessView['handlers']`,
  'admin/src/dashboard/view/links.ts': `handlersPath = 'handlers'`,
  'commands/src/commands/handlers.command.ts': `usage = 'handlers'`,
  'handlers/src/find-handlers.ts': `'name' | 'handlers'`,
  'handlers/src/handler-runner.ts': `ResolvedOptions['handlers']`,
  'handlers/src/handler.decorator.ts': `'handlers' : kind.decorator`,
  'queue/src/channels/registry/unwanted-events.ts': `'channels and handlers' : 'handlers'`,
  'queue/src/workers/claim/claimer.ts': `'handlers' : 'own'`,
  'queue/src/workers/claim/statements.ts': `'own' | 'handlers'`,
};

// If this fails, use a function of that file, or add one to it. Migrations are not searched, because they never change.
test('only handler-rows.ts knows how a handler is stored', () => {
  const found = sources
    .filter(({ path }) => path !== 'queue/src/core/delivery/handler-rows.ts' && !path.endsWith('.generated.ts'))
    .flatMap(({ path, text }) =>
      text
        .replace(otherMeanings[path] ?? '', '')
        .split('\n')
        .flatMap((line, index) => formatsIn(line).map((format) => `${path}:${index + 1} ${format}`)),
    );
  expect(found).toEqual([]);
});

// If this fails, import the word from that file. The portal has a text whose key is spelled like an error.
test('only webhook-rows.ts spells the channel and the errors of webhooks', () => {
  const words =
    /channel =+ 'webhooks'|\b(?:format_failed|(?:endpoint|message)_deleted|endpoint_disabled|storage_key_missing|seal_broken)'/;
  const found = sources.filter(({ path, text }) => !path.startsWith('webhook-portal/') && words.test(text));
  expect(found.map(({ path }) => path)).toEqual(['queue/src/core/built-in-channels/webhook-rows.ts']);
});

// If this fails, move the file to its channel's library. If a command needs it, move it to `built-in-channels`.
test('the queue and its judges have files for emails and webhooks only in built-in-channels', () => {
  const files = sources.filter(({ path }) =>
    /^(queue|operations|monitoring)\/.*(mail|relay|webhook|endpoint)/.test(path),
  );
  expect(files.length).toBeGreaterThan(0);
  expect(files.map(({ path }) => path).filter((path) => !path.includes('/built-in-channels/'))).toEqual([]);
});

// If this fails, add a hint to `Tuning` in libs/queue/src/channels/registry/tuning.ts, and let the channel set it.
test('the workers name neither emails nor webhooks, not even in a comment', () => {
  const workers = sources.filter(({ path }) => path.startsWith('queue/src/workers/'));
  const found = workers.flatMap(({ path, text }) =>
    text
      .split('\n')
      .flatMap((line, index) => (/mail|smtp|relay|webhook|endpoint/i.test(line) ? `${path}:${index + 1}` : [])),
  );
  expect(workers.length).toBeGreaterThan(50);
  expect(found).toEqual([]);
});

/** What runs of a file: no types, no comments, and no messages. A string with a space counts as a message. */
function codeIn(text: string): string {
  const { code } = transformSync(text, {
    swcrc: false,
    jsc: { parser: { syntax: 'typescript', decorators: true }, target: 'esnext', preserveAllComments: false },
    minify: true,
  });
  return code.replaceAll(/"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|`(?:\\.|[^`\\])*`/g, (literal) =>
    literal.includes(' ') ? (literal.match(/\$\{[^}]*\}/g) ?? []).join('') : literal,
  );
}

// If this fails, use a function of that file.
test('only optional-packages.ts decides whether a package is missing', () => {
  const judges = sources.filter(({ text }) => text.includes('MODULE_NOT_FOUND')).map(({ path }) => path);
  expect(judges).toEqual(['options/src/optional-packages.ts']);
});

// Bundlers refuse to build if a missing package is required anywhere else, even in a function that a `try` calls.
test('each optional peer is required directly inside a try', () => {
  const peers = Object.keys(packageJson.peerDependenciesMeta).join('|');
  const unguarded = sources.flatMap(({ path, text }) =>
    [...text.matchAll(new RegExp(String.raw`require\('(?:${peers})['/]`, 'g'))]
      .filter(
        ({ index }) =>
          text
            .slice(0, index)
            .match(/try \{|catch|=>|function /g)
            ?.at(-1) !== 'try {',
      )
      .map(([call]) => `${path}: ${call}`),
  );
  expect(unguarded).toEqual([]);
});

/** `pg` is missing, because it is the module's own driver too. */
const clientNames =
  /typeorm|data_?source|query_?runner|prisma|drizzle|kysely|knex|sequelize|mikro|postgres[.-]?js|nestjs-?cls|TransactionHost/gi;

/** The members of other packages that only one file or folder may use: the private ones, and those that show the client. */
const membersByOwner: Record<string, readonly string[]> = {
  'database/clients/prisma/': [
    '_engine',
    '_extensions',
    '_activeProvider',
    '$queryRawUnsafe',
    '$executeRawUnsafe',
    '$connect',
    'PrismaPromise',
    'P2028',
  ],
  'database/clients/drizzle.ts': ['drizzle:entityKind', 'prepareQuery', '$primary'],
  'database/clients/kysely.ts': ['getExecutor', 'provideConnection', 'executeQuery'],
  'database/clients/knex.ts': ['__knexTxId', 'acquireConnection', 'isCompleted', 'postProcessResponse'],
  'database/clients/sequelize.ts': ['getConnection', 'SequelizeConnectionAcquireTimeoutError'],
  'database/clients/postgres-js.ts': ['cursorFn'],
  'database/clients/typeorm/': ['transactionDepth'],
  'database/clients/mikro-orm/': [
    '__helper',
    '__meta',
    '__originalEntityData',
    'getTransactionContext',
    'getUnitOfWork',
  ],
  'database/clients/packages/nestjs-cls.ts': ['setTxInstance'],
  'database/clients/packages/typeorm-transactional.ts': ['@transactional/data-source'],
  'database/clients/packages/typeorm-transactional-storage.ts': ['getTransactionalContext'],
  'database/connections/pg-replies.ts': ['commandComplete'],
};

describe('database clients', () => {
  const code = sources
    .filter(({ path }) => /^(queue|handlers)\//.test(path))
    .map(({ path, text }) => ({ path: path.replace('queue/src/', ''), text: codeIn(text) }));

  // If this fails, add an ability to libs/queue/src/database/clients/adapter.ts, and ask for that.
  test('the rules name none', () => {
    const rules = code.filter(({ path }) => /^(database\/transaction|recording|workers\/send)\//.test(path));
    expect(rules.length).toBeGreaterThan(20);
    expect(
      rules.flatMap(({ path, text }) => (text.match(clientNames) ?? []).map((name) => `${path}: ${name}`)),
    ).toEqual([]);
  });

  test.each(Object.entries(membersByOwner))('only %s uses its members', (owner, members) => {
    const usersOf = (member: string): string[] => [
      ...new Set(
        code.filter(({ text }) => text.includes(member)).map(({ path }) => (path.startsWith(owner) ? owner : path)),
      ),
    ];
    expect(members.map((member) => [member, usersOf(member)])).toEqual(members.map((member) => [member, [owner]]));
  });
});
