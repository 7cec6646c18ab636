import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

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

test.each([
  ['UPDATE ${schema}.deliveries d SET', true],
  ['update\n  only ${this.queue.schema}."deliveries" set', true],
  ['INSERT INTO deliveries (id) VALUES ($1) ON CONFLICT (id) DO UPDATE', true],
  ['UPDATE deliveries.events SET', false],
  ['SELECT FROM ${schema}.deliveries FOR UPDATE', false],
])('the search for updates reads %j as %s', (sql, isUpdate) => {
  expect(update.test(sql)).toBe(isUpdate);
});

// If this fails, add the change to libs/queue/src/change.
test('only the queue updates deliveries', () => {
  const libraries = sources.filter(({ text }) => update.test(text)).map(({ path }) => path.split('/')[0]);
  expect([...new Set(libraries)]).toEqual(['queue']);
});

/** What a file imports or exports from deprecated code. Any form without a list of names counts as `*`. */
const deprecatedIn = (text: string): string[] =>
  [...text.matchAll(/(?:\{([^{}]*)\}\s*)?(?:from|import|require)\s*\(?'[^']*\/deprecated(?:\/[^']*)?'/g)]
    .flatMap(([, names = '*']) => names.split(','))
    .map((name) => name.trim().replace(/^type /, ''))
    .filter((name) => name !== '')
    .toSorted();

// This list may only shrink. Convert an old format in deprecated code, and call today's code from there. An index exports old names.
test('the paths of today import no more from deprecated code than this', () => {
  const imports = sources
    .filter(({ path }) => !/\/deprecated\b|\/src\/index\.ts$/.test(path))
    .flatMap(({ path, text }) => deprecatedIn(text).map((name) => `${path}: ${name}`));
  expect(imports).toEqual([
    'admin/src/api/admin.controller.ts: DeprecatedApiRoutes',
    'admin/src/dashboard/dashboard.controller.ts: DeprecatedPages',
    'backchannel-logout/src/backchannel-logout.channel.ts: WithSigningKeys',
    'backchannel-logout/src/backchannel-logout.channel.ts: withSigningKeys',
    'backchannel-logout/src/backchannel-logout.module.ts: WithSigningKeys',
    'backchannel-logout/src/backchannel-logout.options.ts: DeprecatedOptions',
    'backchannel-logout/src/backchannel-logout.options.ts: checkSigningKey',
    'backchannel-logout/src/backchannel-logout.options.ts: withSigningKeys',
    'commands/src/deliveries-command.module.ts: DeprecatedCommandOptions',
    'commands/src/deliveries-command.module.ts: deprecatedOptions',
    'commands/src/deliveries-command.module.ts: deprecatedProviders',
    'commands/src/list-and-show.ts: withQueueStats',
    'commands/src/migrate.command.ts: StandaloneSchema',
    'commands/src/operations.ts: addSpreadOver',
    'commands/src/operations.ts: retrySpreadOver',
    'commands/src/operations.ts: withBulkReport',
    'commands/src/run-commands.ts: optional',
    'commands/src/run-commands.ts: startWithNestCommander',
    'operations/src/delivery-operations.ts: DeprecatedOperations',
    'operations/src/providers.ts: deprecatedProviders',
    'queue/src/seam/runtime-channels.ts: DeprecatedRuntimeChannels',
    'testing/src/deliveries-tester.ts: DeprecatedTester',
    'webhooks/src/endpoint-providers.ts: EndpointChannel',
    'webhooks/src/endpoint-providers.ts: TenantMessages',
    'webhooks/src/endpoint-providers.ts: webhookEndpointsProvider',
    'webhooks/src/webhooks.module.ts: WebhookEndpoints',
    'webhooks/src/webhooks.options.ts: MessagesOf',
  ]);
});
