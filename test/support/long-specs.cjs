const { readdirSync, readFileSync } = require('node:fs');
const path = require('node:path');

const root = path.join(__dirname, '../..');
const read = (file) => readFileSync(path.join(root, file), 'utf8');
const hasLongCases = (file) => /from '[./]+support\/long-run'/.test(read(file));

/**
 * The groups of long tests, with the beginnings of their paths below `test`. A file belongs to the longest beginning
 * that it has. `release` is part of `npm run release:check`, and test/README.md says when to run the others.
 */
const pathsByGroup = {
  release: ['package/', 'docs/guide.', 'releases/same-program/', 'releases/large-upgrade.', 'application/demo/demo.'],
  recording: ['queue/database/', 'queue/startup/', 'queue/races/', 'queue/channels/'],
  workers: ['queue/workers/', 'queue/faults/', 'queue/model/'],
  simulation: ['queue/simulation/'],
  throttling: ['queue/simulation/throttling', 'queue/simulation/refusals'],
  handlers: ['handlers/'],
  email: ['email/'],
  webhooks: ['webhooks/', 'webhook-portal/', 'outbound-http/', 'brokers/'],
  operations: ['operations/', 'monitoring/', 'admin/', 'pages/', 'commands/'],
  cost: ['cost/'],
  upgrades: ['releases/'],
  application: ['application/', 'docs/', 'bench/'],
};
exports.pathsByGroup = pathsByGroup;

/** The paths of all long specs: the long files, and the specs of CI that import `long-run.ts`. */
exports.findLongSpecs = () =>
  readdirSync(path.join(root, 'test'), { recursive: true })
    .filter((file) => file.endsWith('.spec.ts') && !file.includes('node_modules'))
    .map((file) => path.join('test', file))
    .filter((file) => file.endsWith('.long.spec.ts') || hasLongCases(file));

/** Returns the name of a long spec's group, or undefined if its folder is in none. */
exports.groupOf = (file) =>
  Object.entries(pathsByGroup)
    .flatMap(([group, beginnings]) => beginnings.map((beginning) => ({ group, beginning })))
    .filter(({ beginning }) => file.startsWith(`test/${beginning}`))
    .toSorted((a, b) => b.beginning.length - a.beginning.length)[0]?.group;

/** Whether a spec begins with `// @runs-alone`, because other tests would change its result. */
exports.runsAlone = (file) => read(file).startsWith('// @runs-alone');
