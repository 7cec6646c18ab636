// @starts-first
import { build, type Plugin } from 'esbuild';
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import packageJson from '../../../package.json';
import { createTestDatabase } from '../../support/test-database';
import { packPackage, root, type Tarball } from './support/tarball';

let folder: string;
let tarball: Tarball;
/** The application, installed with npm and compiled. */
let installed: string;

interface Output {
  readonly stdout: string;
  readonly stderr: string;
}

/** @throws Error with both outputs, because compilers and package managers write errors to either */
function run(cwd: string, command: string, args: string[], env: NodeJS.ProcessEnv = {}, timeout = 0): Promise<Output> {
  const options = { cwd, env: { ...process.env, ...env }, timeout, maxBuffer: 50_000_000 };
  return promisify(execFile)(command, args, options).catch((error: Error & Output) => {
    throw new Error(error.message + error.stdout);
  });
}

function write(path: string, content: string | object): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, typeof content === 'string' ? content : JSON.stringify(content));
}

async function npmInstall(name: string, manifest: object): Promise<string> {
  const cwd = join(folder, name);
  write(join(cwd, 'package.json'), { private: true, ...manifest });
  await run(cwd, 'npm', ['install', '--prefer-offline', '--no-audit', '--no-fund']);
  return cwd;
}

const scheduleVersions = { 10: '4', 11: '6' };

/** NestJS with the Terminus of its time. There is no TypeORM, and no other optional peer. */
const dependenciesOf = (nest: 10 | 11): Record<string, string> => ({
  ...Object.fromEntries(
    ['common', 'core', 'platform-express', 'terminus'].map((name) => [`@nestjs/${name}`, `^${nest}`]),
  ),
  '@nestjs/schedule': `^${scheduleVersions[nest]}`,
  'nest-deliveries': `file:${tarball.path}`,
  pg: packageJson.devDependencies.pg,
  'reflect-metadata': '0.2.2',
  rxjs: '7.8.2',
});

/** Runs the application on a new database. */
async function start(cwd: string, args: string[]): Promise<{ seen: unknown; stderr: string }> {
  const database = await createTestDatabase();
  try {
    const { stdout, stderr } = await run(cwd, process.execPath, args, { DATABASE_URL: database.url }, 180_000);
    return { seen: JSON.parse(stdout), stderr };
  } finally {
    await database.drop();
  }
}

/** Runs a bundle where it can't find any package. */
function startAlone(bundle: string): ReturnType<typeof start> {
  const alone = mkdtempSync(join(folder, 'alone-'));
  cpSync(bundle, join(alone, 'main.js'));
  return start(alone, ['main.js']);
}

const seen = {
  hasArrived: true,
  errorCode: 'CardDeclinedError',
  schedules: 1,
  hasDashboard: true,
  hasPortal: true,
  hasMetrics: false,
  health: [200, 503],
};

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-tools-'));
  tarball = await packPackage();
  const devDependencies = { '@nestjs/cli': '^11', '@types/node': '^20', 'ts-loader': '^9', typescript: '^5.9' };
  installed = await npmInstall('npm', { dependencies: dependenciesOf(11), devDependencies });
  for (const name of ['main.ts', 'jobs.ts', 'shared.ts']) {
    cpSync(join(__dirname, 'tools', name), join(installed, 'src', name));
  }
  const decorators = { experimentalDecorators: true, emitDecoratorMetadata: true };
  const compilerOptions = { ...decorators, module: 'nodenext', target: 'ES2023', skipLibCheck: true, outDir: 'dist' };
  write(join(installed, 'tsconfig.json'), { compilerOptions, include: ['src'] });
  await run(installed, join(installed, 'node_modules/.bin/tsc'), ['--outDir', 'compiled']);
});

afterAll(() => rmSync(folder, { recursive: true, force: true }));

// NestJS 12 consists of ES modules, whose imports `require` can't resolve under Plug'n'Play on Node 20.
test("runs under Yarn Plug'n'Play", async () => {
  const tool = await npmInstall('yarn-tool', { dependencies: { '@yarnpkg/cli-dist': '^4' } });
  const yarn = join(tool, 'node_modules/@yarnpkg/cli-dist/bin/yarn.js');
  const cwd = join(folder, 'yarn');
  write(join(cwd, 'package.json'), { private: true, dependencies: dependenciesOf(11) });
  write(join(cwd, 'yarn.lock'), '');
  // Yarn doesn't read npm's settings.
  const registry = (await run(root, 'npm', ['config', 'get', 'registry'])).stdout.trim();
  write(join(cwd, '.yarnrc.yml'), {
    nodeLinker: 'pnp',
    npmRegistryServer: registry,
    unsafeHttpWhitelist: [new URL(registry).hostname],
    globalFolder: join(tool, 'global'),
    enableImmutableInstalls: false,
    enableTelemetry: false,
  });
  await run(cwd, process.execPath, [yarn, 'install']);
  cpSync(join(installed, 'compiled'), join(cwd, 'dist'), { recursive: true });
  expect(readdirSync(cwd)).toContain('.pnp.cjs');
  expect(readdirSync(cwd)).not.toContain('node_modules');
  expect((await start(cwd, [yarn, 'node', 'dist/main.js'])).seen).toEqual(seen);
});

describe('a pnpm workspace whose library has another version of an optional peer, with NestJS 10', () => {
  let application: string;
  let library: string;

  beforeAll(async () => {
    const tool = await npmInstall('pnpm-tool', { dependencies: { pnpm: '^10' } });
    const workspace = join(folder, 'pnpm');
    application = join(workspace, 'application');
    library = join(workspace, 'library');
    write(join(workspace, 'pnpm-workspace.yaml'), { packages: ['application', 'library'] });
    write(join(library, 'package.json'), {
      name: 'library',
      dependencies: { ...dependenciesOf(10), 'prom-client': '14.2.0' },
    });
    write(join(application, 'package.json'), {
      name: 'application',
      dependencies: { ...dependenciesOf(10), 'prom-client': '15.1.3', library: 'workspace:*' },
    });
    await run(workspace, join(tool, 'node_modules/.bin/pnpm'), ['install', '--no-frozen-lockfile']);
    cpSync(join(installed, 'compiled/main.js'), join(application, 'main.js'));
    write(join(application, 'shared.js'), `module.exports = require('library');`);
  });

  const compiledLibrary = (): string => readFileSync(join(installed, 'compiled/shared.js'), 'utf8');

  test("runs the library's handlers, schedules and reactions", async () => {
    write(join(library, 'index.js'), compiledLibrary());
    const result = await start(application, ['main.js']);
    expect(result.seen).toEqual({ ...seen, hasMetrics: true });
  });

  test('does not start if the library injects by class', async () => {
    const byClass = compiledLibrary().replace('(0, nest_deliveries_1.deliveriesToken)', '');
    write(join(library, 'index.js'), byClass);
    const failure = String(await start(application, ['main.js']).catch((error: unknown) => error));
    expect(failure).toContain("Nest can't resolve dependencies of the Orders");
  });
});

describe('nest build --webpack', () => {
  const nestBuild = (...args: string[]): Promise<Output> =>
    run(installed, join(installed, 'node_modules/.bin/nest'), ['build', '--webpack', ...args]);

  test('runs beside its packages', async () => {
    await nestBuild();
    expect(await start(installed, ['dist/main.js'])).toEqual({ seen, stderr: '' });
  });

  test('builds without an error with all packages in the bundle, and runs', async () => {
    cpSync(join(__dirname, 'tools/webpack.config.cjs'), join(installed, 'everything.config.js'));
    const { stdout } = await nestBuild('--webpackPath', 'everything.config.js');
    expect(stdout).not.toContain('ERROR');
    expect(await startAlone(join(installed, 'dist/main.js'))).toEqual({ seen, stderr: '' });
  });
});

test('runs from a minified esbuild bundle that keeps names', async () => {
  const leavesOutMissingOfNest: Plugin = {
    name: 'optional packages of NestJS',
    setup(bundler) {
      bundler.onResolve({ filter: /^[^./]/ }, async ({ path, importer, kind, resolveDir }) => {
        if (!importer.includes('/node_modules/@nestjs/')) {
          return undefined;
        }
        const { errors } = await bundler.resolve(path, { kind, resolveDir });
        return errors.length > 0 ? { external: true } : undefined;
      });
    },
  };
  const outfile = join(installed, 'minified.js');
  const entryPoints = [join(installed, 'compiled/main.js')];
  await build({
    entryPoints,
    outfile,
    bundle: true,
    minify: true,
    keepNames: true,
    platform: 'node',
    plugins: [leavesOutMissingOfNest],
  });
  expect(readFileSync(outfile, 'utf8')).not.toContain('class CardDeclinedError');
  expect(await startAlone(outfile)).toEqual({ seen, stderr: '' });
});

describe("an application's tests", () => {
  let cwd: string;

  beforeAll(async () => {
    const devDependencies = { '@nestjs/testing': '^11', jest: '^30', vitest: '^4' };
    cwd = await npmInstall('runners', { dependencies: dependenciesOf(11), devDependencies });
    cpSync(join(installed, 'compiled'), join(cwd, 'compiled'), { recursive: true });
    const source = join(__dirname, 'tools/orders.test.mjs');
    cpSync(source, join(cwd, 'orders.test.mjs'));
    await build({ entryPoints: [source], outfile: join(cwd, 'orders.test.js'), format: 'cjs' });
  });

  test.each([
    ['jest', ['--json', 'orders.test.js']],
    ['vitest', ['run', '--globals', '--silent', '--reporter=json', 'orders.test.mjs']],
  ])('pass under %s', async (runner, args) => {
    const result = await start(cwd, [join('node_modules/.bin', runner), ...args, '--testTimeout=120000']);
    expect(result.seen).toMatchObject({ success: true, numPassedTests: 3 });
  });
});

test('a peer below its range causes a warning that names it', async () => {
  const dependencies = { ...dependenciesOf(11), 'prom-client': '13.2.0' };
  const cwd = await npmInstall('old-peer', { dependencies, overrides: { 'prom-client': '$prom-client' } });
  cpSync(join(installed, 'compiled'), join(cwd, 'dist'), { recursive: true });
  const { stderr } = await start(cwd, ['dist/main.js']);
  expect(stderr).toContain('needs prom-client 14.0.0 or newer, but 13.2.0 is installed');
});

test('an override to undici 6 is logged with its version, and jobs still run', async () => {
  const cwd = await npmInstall('undici-6', { dependencies: dependenciesOf(11), overrides: { undici: '6.21.0' } });
  cpSync(join(installed, 'compiled'), join(cwd, 'dist'), { recursive: true });
  const output = await start(cwd, ['dist/jobs.js']);
  expect(output.stderr).toMatch(/can't send webhooks.*undici 7 or newer.* 6\.21\.0/);
  expect(output.seen).toEqual({ errorCode: seen.errorCode });
});
