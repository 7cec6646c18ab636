import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const root = join(__dirname, '../..');
const files = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.spec.ts'))
  .map((name) => `test/${name}`);

it('each spec file that is not a long one belongs to exactly one project', () => {
  const projects: { displayName: string; testRegex: string }[] = require('../../jest.config.cjs').projects;
  const projectsOf = (file: string): string[] =>
    projects.filter(({ testRegex }) => new RegExp(testRegex).test(join(root, file))).map((each) => each.displayName);
  expect(files.filter((file) => projectsOf(file).length !== (file.includes('.long.') ? 0 : 1))).toEqual([]);
  const added = ['test/queue/new', 'test/queue/new.slow', 'test/queue/new.e2e', 'test/queue/new.long'];
  expect(added.map((name) => projectsOf(`${name}.spec.ts`))).toEqual([['quick'], ['slow'], ['e2e'], []]);
});

it('the index names each folder of tests, and each library has one', () => {
  const index = readFileSync(join(root, 'test/README.md'), 'utf8');
  const folders = new Set(files.map((file) => file.split('/')[1]));
  expect([...folders].filter((name) => !index.includes(`](${name})`))).toEqual([]);
  const { status, stderr } = spawnSync(process.execPath, ['scripts/test-library.mjs', 'mail'], { encoding: 'utf8' });
  const libraries = readdirSync(join(root, 'libs')).join(', ');
  expect([status, stderr]).toEqual([1, `There are no tests of a library "mail". Name one of: ${libraries}.\n`]);
});

describe('the check of coverage', () => {
  let folder: string;
  beforeEach(() => void (folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-coverage-'))));
  afterEach(() => rmSync(folder, { recursive: true }));

  /** @param counts by project: how often each side of one `if` was taken */
  function check(counts: Record<string, number[]>, sourceAge = 60) {
    const path = join(folder, 'source.ts');
    writeFileSync(path, '');
    utimesSync(path, new Date(), Date.now() / 1_000 - sourceAge);
    const loc = { start: { line: 7, column: 0 }, end: { line: 7, column: 9 } };
    const branchMap = { 0: { loc, type: 'if', locations: [loc, loc] } };
    for (const [project, taken] of Object.entries(counts)) {
      const report = { [path]: { path, statementMap: {}, fnMap: {}, s: {}, f: {}, branchMap, b: { 0: taken } } };
      mkdirSync(join(folder, '.data/coverage', project), { recursive: true });
      writeFileSync(join(folder, '.data/coverage', project, 'coverage-final.json'), JSON.stringify(report));
    }
    const script = join(root, 'scripts/check-coverage.mjs');
    const { status, stdout, stderr } = spawnSync(process.execPath, [script], { cwd: folder, encoding: 'utf8' });
    return [status, stdout + stderr];
  }

  it('passes if the two commands together take every branch', () => {
    expect(check({ quick: [1, 0], slow: [0, 2] })).toEqual([0, expect.stringContaining('all 2 branches')]);
  });

  it('names a branch that neither takes', () => {
    const message = expect.stringContaining('source.ts:7: if, taken 3 and 0 times');
    expect(check({ quick: [1, 0], slow: [2, 0] })).toEqual([1, message]);
  });

  it('refuses a report that is missing or outdated', () => {
    const refused = [1, expect.stringContaining('"npm test" is missing or older than the code')];
    expect(check({ slow: [1, 1] })).toEqual(refused);
    expect(check({ quick: [1, 1], slow: [1, 1] }, -60)).toEqual(refused);
  });
});
