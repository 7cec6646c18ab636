// `npm run test:lib -- <library> [arguments of Jest]`: runs the tests in `test/<library>`.
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';

const [library = '', ...rest] = process.argv.slice(2);

const known = readdirSync('libs').filter((name) => existsSync(`test/${name}`));
if (!known.includes(library)) {
  console.error(`There are no tests of a library "${library}". Name one of: ${known.join(', ')}.`);
  process.exit(1);
}
const jest = ['node_modules/jest/bin/jest.js', `test/${library}/`, ...rest];
process.exitCode = spawnSync(process.execPath, jest, { stdio: 'inherit' }).status ?? 1;
