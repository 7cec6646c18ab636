// `npm test`: format, lint, types, and all tests except the end-to-end and long ones.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';

/** Arguments for Jest, such as test paths. Coverage is only measured for the whole suite. */
const some = process.argv.slice(2);
/** Two groups run in parallel, since each check mostly uses one core. */
const rows = [
  [
    ['format', 'npm', ['run', '--silent', 'format:check']],
    ['lint', 'npm', ['run', '--silent', 'lint']],
  ],
  [['types', 'npm', ['run', '--silent', 'typecheck']]],
];
const bundles = 'test/.bundles';
/** A further worker would load and compile all modules once more. */
const workers = 2;
/** These run last. They patch TypeORM, or move the clock ahead, and `uuid` never goes back in time. */
const last = /clients.transactional|admin.pauses|retry-after\.spec|backchannel-logout|webhooks.outbox/;
/** With larger heaps, Go, Node and PostgreSQL spend less time collecting garbage and getting memory from the system. */
const env = {
  GOGC: '300',
  // With one type checker per core, each repeats much of the others' work: 21 s of CPU time instead of 14 s.
  GOMAXPROCS: '1',
  GLIBC_TUNABLES:
    'glibc.malloc.top_pad=8000000:glibc.malloc.mmap_threshold=16000000:glibc.malloc.trim_threshold=64000000',
  ...process.env,
};
const tests = [
  'tests and docs',
  'npx',
  ['jest', ...(some.length > 0 ? some : ['--coverage', `--maxWorkers=${workers}`, '--testRegex', `${bundles}/`])],
];

const results = new Map([...rows.flat(), tests].map(([name]) => [name, undefined]));

/**
 * Combines the test files into one per worker. Jest loads and compiles every module anew for each file, and NestJS and TypeORM alone take
 * 1.5 s of CPU time. So a test must restore any global state that it changes.
 */
function bundleTests() {
  rmSync(bundles, { recursive: true, force: true });
  mkdirSync(bundles);
  const files = readdirSync('test', { recursive: true })
    .filter((path) => /(?<!\.long|\.e2e)\.spec\.ts$/.test(path))
    .toSorted((a, b) => Number(last.test(a)) - Number(last.test(b)) || a.localeCompare(b));
  for (const [index, file] of files.entries()) {
    const [title, path] = [join('test', file), resolve('test', file)].map((value) => JSON.stringify(value));
    appendFileSync(
      join(bundles, `${last.test(file) ? workers : (index % workers) + 1}.js`),
      `describe(${title}, () => void require(${path}));\n`,
    );
  }
}

async function run([name, command, args], seen) {
  const started = performance.now();
  const child = spawn(command, args, { env, stdio: seen ? 'inherit' : ['ignore', 'pipe', 'pipe'] });
  const output = seen ? [] : [text(child.stdout), text(child.stderr)];
  const [code] = await once(child, 'close');
  results.set(name, { ok: code === 0, seconds: ((performance.now() - started) / 1000).toFixed(1) });
  return (await Promise.all(output)).join('');
}

async function check(row) {
  for (const each of row) {
    const output = await run(each, false);
    console.log(`\n── ${each[0]} ──\n${output.trim()}`);
  }
}

await Promise.all(rows.map(check));
console.log(`\n── ${tests[0]} ──`);
if (some.length === 0) bundleTests();
await run(tests, true);
rmSync(bundles, { recursive: true, force: true });

console.log('\nResult:');
for (const [name, { ok, seconds }] of results) console.log(`  ${ok ? 'ok    ' : 'FAILED'}  ${name} (${seconds} s)`);
process.exitCode = [...results.values()].every(({ ok }) => ok) ? 0 : 1;
