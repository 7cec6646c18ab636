// `npm run release:first -- <owner>/<name>`: names the repository on GitHub, and rewrites the passages that say that
// the package isn't on npm. It runs once, before the first release is packed.
import { readFileSync } from 'node:fs';
import { editFiles, fail } from './edit-files.mjs';

const given = process.argv[2] ?? '';
const repository = /^(?:https:\/\/github\.com\/|git@github\.com:)?([\w-]+\/[\w.-]+?)(?:\.git)?\/?$/.exec(given)?.[1];
if (repository === undefined) fail(`Pass the repository on GitHub as <owner>/<name>, got "${given}".`);
if (JSON.parse(readFileSync('package.json', 'utf8')).repository) {
  fail('Nothing was changed, because package.json names a repository already. Only the first release needs this.');
}

const url = `https://github.com/${repository}`;
const inFile = (file, ...edits) => edits.map(([pattern, text]) => ({ file, pattern, text }));
const tarball = /\.\/nest-deliveries-\*\.tgz/;

const inExample = (name) =>
  inFile(
    `examples/${name}/README.md`,
    [/The package isn't on npm yet,[^]+?Then, in your copy:/, 'Then, in your copy:'],
    [/npm install \S+\.tgz/, 'npm install'],
  );
const inAlertRules = (file) => inFile(file, [/https:\/\/example\.com/g, `${url}/blob/main`]);

editFiles([
  // npm compares the repository with the origin of the package, and the docs site links to it.
  ...inFile('package.json', [
    /^ {2}"license": .*\n/m,
    `$&  "repository": {\n    "type": "git",\n    "url": "git+${url}.git"\n  },\n`,
  ]),
  ...inFile(
    'README.md',
    [/The package isn't on npm yet.*\n/, 'These commands work with npm 10 to 12.\n'],
    [/^npm pack .*\n/m, ''],
    [tarball, 'nest-deliveries'],
  ),
  ...inFile(
    'docs/guide/install.md',
    [/The package isn't on npm yet,[^]+?\n```\n\n/, ''],
    [/^cp \S+\.tgz \.\n/m, ''],
    [tarball, 'nest-deliveries'],
    [/looking\s+for\s+`nest-deliveries`\s+on\s+npm/, 'installing the package again'],
    [/\nnpm may warn that `allowScripts`[^]+?`npm ci`\.\n/, ''],
  ),
  ...inExample('shop-prisma'),
  ...inExample('shop-typeorm'),
  ...inFile('docs/operations/monitoring.md', [/: replace `https:\/\/example\.com` with[^]+?\/blob\/main`\./, '.']),
  ...inAlertRules('docs/observability/alert-rules.yml'),
  ...inAlertRules('test/monitoring/alert-rules.test.yml'),
]);
