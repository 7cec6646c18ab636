// `npm run test:lib -- <library> [arguments of Jest]`: runs the tests in the folders that have the library's name.
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';

const [library = '', ...rest] = process.argv.slice(2);

function foldersOf(name) {
  const groups = ['test', ...readdirSync('test').map((group) => `test/${group}`)];
  // `libs/deliveries` only puts the package together, and the queue's transactions have their own folder.
  const further = { deliveries: ['test/package/'], queue: ['test/transactions/'] }[name] ?? [];
  return [...groups.map((group) => `${group}/${name}/`).filter((folder) => existsSync(folder)), ...further];
}

const known = readdirSync('libs').filter((name) => foldersOf(name).length > 0);
if (!known.includes(library)) {
  console.error(`There are no tests of a library "${library}". Name one of: ${known.join(', ')}.`);
  process.exit(1);
}
const jest = ['node_modules/jest/bin/jest.js', ...foldersOf(library), ...rest];
process.exitCode = spawnSync(process.execPath, jest, { stdio: 'inherit' }).status ?? 1;
