// Which library may import which, and which folder of a library which other. Everything that isn't listed is forbidden.
const { readdirSync } = require('node:fs');
// oxlint-disable-next-line typescript/unbound-method -- the functions of node:path don't use this
const { join, posix, sep } = require('node:path');
const { exports: entryPoints } = require('./package.json');

/** A pattern for the libraries that the package exports. */
const publishedLibraries = `^libs/(${Object.values(entryPoints)
  .flatMap((entryPoint) => /libs\/([^/]+)/.exec(entryPoint.default)?.[1] ?? [])
  .join('|')})/`;

const folders = (from, allowed, library, parent = 'src') => ({
  name: `${library}/${from}`,
  comment: `${from}/ may import ${allowed.length ? allowed.map((folder) => `${folder}/`).join(', ') : 'no other folder'}.`,
  severity: 'error',
  from: { path: `^libs/${library}/${parent}/${from}/` },
  to: {
    path: `^libs/${library}/${parent}/[^/]+/`,
    pathNot: `^libs/${library}/${parent}/(${[from, ...allowed].join('|')})/`,
  },
});

/** The rules for folders that are listed from the bottom up: each may import only those before it. */
const layers = (parent, names) =>
  names.map((name, index) => ({
    name: `${parent}/${name}`,
    comment: `${name}/ may import ${index ? names.slice(0, index).join('/, ') + '/' : 'no other folder'} of ${parent}.`,
    severity: 'error',
    from: { path: `^${parent}/${name}/` },
    to: { path: `^${parent}/`, pathNot: `^${parent}/(${names.slice(0, index + 1).join('|')})/` },
  }));

/** Every library may import `libs/utils`. */
const libraries = (from, allowed) => ({
  name: `libs/${from}`,
  comment: `libs/${from} may import ${allowed.length ? allowed.map((lib) => `libs/${lib}`).join(', ') : 'no other library'}.`,
  severity: 'error',
  from: { path: `^libs/${from}/` },
  to: { path: '^(libs|scripts|src|test)/', pathNot: `^libs/(${[from, ...allowed, 'utils'].join('|')})/` },
});

/**
 * Returns the rules, after checking that their paths exist. A rule for a folder that has moved would pass forever.
 *
 * @throws Error if a path matches no source file
 */
function requireMatches(rules) {
  const files = ['libs', 'migrations', 'src']
    .flatMap((folder) =>
      readdirSync(join(__dirname, folder), { recursive: true }).map((name) => posix.join(folder, ...name.split(sep))),
    )
    .filter((file) => file.endsWith('.ts'));
  const problems = rules.flatMap(({ name, from, to }) =>
    [from.path, to.path]
      .filter((path) => path !== undefined && !files.some((file) => new RegExp(path).test(file)))
      .map((path) => `No file matches ${path} of the rule "${name}". Correct the path, or delete the rule.`),
  );
  if (problems.length > 0) throw new Error(problems.join('\n'));
  return rules;
}

/** @type {import('dependency-cruiser').IConfiguration} */
module.exports = {
  forbidden: requireMatches([
    {
      name: 'no-cycles',
      comment: 'Imports of types count too.',
      severity: 'error',
      from: {},
      to: { circular: true },
    },
    {
      name: 'door',
      comment: 'A library is entered through its index.ts.',
      severity: 'error',
      from: { path: '^(src|libs/([^/]+))/' },
      to: { path: '^libs/([^/]+)/src/(?!index\\.ts)', pathNot: '^libs/$2/' },
    },
    {
      name: 'relative-paths',
      comment: "The package's own code imports by relative paths, and never by the package's name.",
      severity: 'error',
      from: { path: '^(libs|migrations)/' },
      to: { dependencyTypes: ['aliased'] },
    },
    {
      name: 'internal-libraries',
      comment: "The package doesn't export this library, so import it by its relative path.",
      severity: 'error',
      from: { path: '^src/' },
      to: { path: '^libs/', pathNot: publishedLibraries, dependencyTypes: ['aliased'] },
    },
    {
      name: 'entry-points',
      comment: "The reference application imports an entry point by the package's name, as users do.",
      severity: 'error',
      from: { path: '^src/' },
      to: { path: publishedLibraries, dependencyTypesNot: ['aliased'] },
    },
    {
      name: 'migrations',
      comment: 'Migrations stand alone.',
      severity: 'error',
      from: { path: '^migrations/' },
      to: { path: '^(libs|scripts|src|test)/' },
    },
    libraries('utils', []),
    libraries('options', []),
    libraries('pages', ['options']),
    libraries('queue', ['options']),
    libraries('monitoring', ['options', 'queue']),
    libraries('operations', ['monitoring', 'options', 'queue']),
    libraries('admin', ['operations', 'options', 'pages', 'queue']),
    libraries('handlers', ['monitoring', 'options', 'queue']),
    libraries('deliveries', ['admin', 'handlers', 'monitoring', 'operations', 'options', 'queue']),
    libraries('commands', ['deliveries', 'operations', 'options', 'queue', 'webhooks']),
    libraries('outbound-http', ['options']),
    libraries('webhooks', [
      'deliveries',
      'handlers',
      'monitoring',
      'operations',
      'options',
      'outbound-http',
      'pages',
      'queue',
    ]),
    libraries('webhook-portal', ['operations', 'options', 'pages', 'webhooks']),
    libraries('backchannel-logout', ['deliveries', 'options', 'outbound-http', 'queue']),
    libraries('email', ['deliveries', 'handlers', 'monitoring', 'options', 'queue']),
    libraries('brokers', ['deliveries', 'options', 'queue']),
    libraries('testing', ['deliveries', 'handlers', 'options', 'queue', 'webhooks']),
    ...layers('libs/queue/src', ['core', 'database', 'channels', 'recording', 'upkeep', 'workers', 'seam']),
    ...layers('libs/queue/src/channels', ['registry', 'order', 'pause', 'rates', 'applications']),
    ...layers('libs/queue/src/recording', ['story', 'lease', 'record', 'rows', 'reactions']),
    ...layers('libs/queue/src/upkeep', ['change', 'clean-up', 'incoming', 'schedule']),
    ...layers('libs/queue/src/workers', [
      'send',
      'output',
      'settle',
      'claim',
      'fairness',
      'limits',
      'ahead',
      'tenant-rates',
      'attempt',
      'worker',
      'catch-up',
    ]),
    {
      name: 'connections',
      comment: "The module's own connections know nothing of the application's clients and transactions.",
      severity: 'error',
      from: { path: '^libs/queue/src/database/connections/' },
      to: { path: '^libs/queue/src/database/(clients|transaction|wake-up)/' },
    },
    {
      name: 'adapters',
      comment: "Of the clients' folder, only the transaction packages may use the rules in transaction/.",
      severity: 'error',
      from: { path: '^libs/queue/src/database/clients/(?!packages/)' },
      to: { path: '^libs/queue/src/database/(transaction|wake-up|clients/packages)/' },
    },
    ...layers('libs/monitoring/src', [
      'errors',
      'built-in-channels',
      'backlog',
      'receivers',
      'counter',
      'reports',
      'metrics',
      'health',
    ]),
    // Each folder of built-in-channels belongs to the layer of its name.
    ...layers('libs/operations/src', [
      'core',
      '(?:built-in-channels/|)reading',
      '(?:built-in-channels/|)judging',
      'changing',
    ]),
    ...layers('libs/operations/src/reading', [
      'channels',
      'processes',
      'schedule',
      'describe',
      'list',
      'search',
      'failures',
      'story',
      'progress',
      'wait',
      'audit',
    ]),
    ...layers('libs/operations/src/judging', ['situation', 'overview', 'handlers', 'doctor']),
    {
      name: 'libs/operations/src/judging/situation',
      comment: 'Facts and rules make no sentences, so they may not import text/.',
      severity: 'error',
      from: { path: '^libs/operations/src/judging/situation/(facts|rules)/' },
      to: { path: '^libs/operations/src/judging/situation/text/' },
    },
    ...layers('libs/operations/src/changing', ['replay', 'background', 'immediate']),
    ...layers('libs/webhooks/src', ['core', 'endpoints', 'outbox', 'receiving', 'storage-keys']),
    // The three products don't know each other.
    folders('outbox', ['core'], 'webhooks'),
    folders('receiving', ['core'], 'webhooks'),
    folders('sign', [], 'webhooks', 'src/core'),
    folders('seal', ['sign'], 'webhooks', 'src/core'),
    ...layers('libs/webhooks/src/endpoints', [
      'catalog',
      'message',
      'publish',
      'log',
      'operators',
      'format',
      'endpoint',
      'order',
      'attempt',
      'tenant',
      'api',
    ]),
    ...layers('libs/webhooks/src/receiving', ['verify', 'inbox']),
    folders('address-policy', [], 'outbound-http'),
    folders('dns', ['address-policy'], 'outbound-http'),
    folders('request', ['dns', 'address-policy'], 'outbound-http'),
    folders('testing', [], 'outbound-http'),
    folders('link', [], 'webhook-portal'),
    folders('look', [], 'webhook-portal'),
    folders('texts', [], 'webhook-portal'),
    folders('pages', ['link', 'look', 'texts'], 'webhook-portal'),
    folders('serve', ['pages', 'link', 'look', 'texts'], 'webhook-portal'),
    folders('compose', [], 'email'),
    folders('answers', ['compose'], 'email'),
    folders('recipients', ['answers', 'compose'], 'email'),
    folders('smtp', ['answers'], 'email'),
    folders('breaker', ['transports', 'smtp', 'answers', 'compose'], 'email'),
    folders('transports', ['smtp', 'recipients', 'answers', 'compose'], 'email'),
    folders('channel', ['breaker', 'transports', 'smtp', 'recipients', 'answers', 'compose'], 'email'),
    folders('queue', ['channel', 'transports', 'smtp', 'compose'], 'email'),
    folders('preview', ['compose'], 'email'),
    folders('broker', [], 'brokers'),
    folders('channel', ['broker'], 'brokers'),
    folders('rabbitmq', ['broker'], 'brokers'),
    folders('jetstream', ['broker'], 'brokers'),
    folders('contract', [], 'testing'),
  ]),
  options: {
    tsConfig: { fileName: 'tsconfig.json' },
    tsPreCompilationDeps: true,
    doNotFollow: { path: 'node_modules' },
    exclude: { path: '(^|/)(build|dist|node_modules)/' },
  },
};
