import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const root = join(__dirname, '../..');

// Where this package isn't installed, npx fetches the package that has the command's name.
it('has a command with the name of the package, and teaches no other for npx', () => {
  const { name, bin } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  expect(bin[name]).toBe(bin.deliveries);
  const search = ['grep', '-n', 'npx deliveries', '--', 'README.md', 'docs', 'libs', 'migrations', 'src', 'templates'];
  expect(spawnSync('git', search, { cwd: root, encoding: 'utf8' })).toMatchObject({ status: 1, stdout: '' });
});
