import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { devDependencies } from '../../package.json';
import older from '../queue/database/transactions/clients/older-packages/package.json';
import other from '../queue/database/transactions/clients/other-versions/package.json';

const { chooseNewest } = require('../../scripts/choose-newest.cjs');
const read = (path: string) => readFileSync(join(__dirname, '../..', path), 'utf8');

it('lists the versions of clients that the tests install, and the weekly run updates each', () => {
  const installed = [devDependencies, other.dependencies, older.dependencies]
    .flatMap((each) => Object.entries(each))
    .map(([name, version]) => /^npm:(.+)@(.+)$/.exec(version)?.slice(1) ?? [name, version]);
  const section = /## Tested versions(.*?)\n## /s.exec(read('test/README.md'))![1]!;
  const rows = [...section.matchAll(/^\| `(.+?)` +\| (.+?) +\|$/gm)];
  expect(rows.length).toBeGreaterThan(10);
  for (const [, name, listed] of rows) {
    const versions = new Set(installed.filter(([each]) => each === name).map(([, version]) => version));
    expect([name, new Set(listed!.split(', '))]).toEqual([name, versions]);
    expect(read('scripts/test-newest.mjs')).toContain(`'${name}'`);
  }
});

it('the weekly run takes the newest release that fits the packages before it, or else the newest of all', () => {
  const release = (name: string, version: string, core?: string) => ({
    name,
    version,
    ...(core && { peerDependencies: { core } }),
  });
  const chosen = chooseNewest([
    [release('core', '3.9.0'), release('core', '3.10.0')],
    [release('ahead', '1.4.0', '^3.0.0'), release('ahead', '2.0.0', '^4.0.0')],
    [release('behind', '1.0.0', '^1.0.0'), release('behind', '1.1.0', '^2.0.0')],
  ]);
  expect(chosen).toEqual({ core: '3.10.0', ahead: '1.4.0', behind: '1.1.0' });
});
