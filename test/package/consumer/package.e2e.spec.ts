// @starts-first
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import * as ts from 'typescript';
import packageJson from '../../../package.json';
import { dashboardOf } from '../../commands/dashboard-process';
import { createTestDatabase } from '../../support/test-database';
import { nest12, testedPeers } from './support/combinations';
import { makeApplication } from './support/make-application';
import { packPackage, root, type Tarball } from './support/tarball';
import { useApplication, whatIsSeen } from './support/use-application';

let folder: string;
let tarball: Tarball;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-consumer-'));
  tarball = await packPackage();
});

afterAll(() => rmSync(folder, { recursive: true, force: true }));

const doors = Object.entries(packageJson.exports).filter(
  (door): door is [string, { types: string; default: string }] =>
    door[0].startsWith('.') && typeof door[1] === 'object',
);
const nameOf = (door: string): string => join('nest-deliveries', door);

describe('the tarball', () => {
  test('contains what an application needs, and nothing else', () => {
    const groups: [string, RegExp][] = [
      [
        'documentation',
        /^(README|CHANGELOG|CONTRIBUTING|SECURITY)\.md$|^LICENSE$|^docs\/((guide|handlers|email|channels|webhooks|operations|reference|generated|observability)\/)?[a-z-]+\.md$/i,
      ],
      ['manifest', /^package\.json$/],
      ['command', /^libs\/commands\/bin\.js$/],
      [
        'libraries',
        /^build\/libs\/[a-z-]+\/src\/[a-z0-9./-]+(\.js|\.d\.ts)$|^build\/libs\/schematics\/src\/collection\.json$/,
      ],
      [
        'migrations',
        /^build\/migrations\/(index|bundle|errors|(deliveries|webhooks)\/[a-z0-9-]+(\.sql)?)(\.js|\.d\.ts)$/,
      ],
      ['written by `nest generate`', /^templates\/(channel|handler)\/example\.\1(\.test)?\.ts$/],
      ['parts of emails', /^templates\/email\/parts\/[a-z]+\.(html|text)\.hbs$/],
      ['to import into Grafana and Prometheus', /^docs\/observability\/(alert-rules\.yml|grafana-dashboard\.json)$/],
    ];
    const groupsOf = (path: string): string[] => groups.filter(([, rule]) => rule.test(path)).map(([name]) => name);
    expect(tarball.files.filter((path) => groupsOf(path).length !== 1)).toEqual([]);
    expect([...new Set(tarball.files.flatMap(groupsOf))].toSorted()).toEqual(groups.map(([name]) => name).toSorted());
  });

  test('contains every page that the README links to, but no images or examples', () => {
    const readme = readFileSync(join(root, 'README.md'), 'utf8');
    const linked = [...readme.matchAll(/\]\((?!https?:|#)([^)#]+)/g)].map((match) => match[1]!);
    const missing = linked.filter((path) => !tarball.files.includes(path));
    expect(missing).toEqual([
      'docs/images/story.png',
      'examples/README.md',
      'src/README.md',
      'test/bench/benchmarks.md',
    ]);
  });

  test('contains exactly the declaration files that the entry points need', () => {
    const entryPoints = doors.map(([, { types }]) => join(tarball.source, types));
    // Without other packages' types, the compiler reads only ours.
    const isOurs = (path: string): boolean => !path.includes('/node_modules/') && existsSync(path);
    const options = { module: ts.ModuleKind.NodeNext, noLib: true, types: [] };
    const program = ts.createProgram(entryPoints, options, { ...ts.createCompilerHost(options), fileExists: isOurs });
    const files = program.getSourceFiles();

    const needed = files.map(({ fileName }) => relative(tarball.source, fileName));
    expect(tarball.files.filter((path) => path.endsWith('.d.ts'))).toEqual(needed.toSorted());
    const imports = files.flatMap(({ fileName, text }) =>
      ts.preProcessFile(text).importedFiles.map((imported) => ({ from: fileName, name: imported.fileName })),
    );
    const withoutTypes = imports.filter(
      ({ from, name }) =>
        name.startsWith('.') && ts.resolveModuleName(name, from, options, ts.sys).resolvedModule?.extension !== '.d.ts',
    );
    expect(withoutTypes).toEqual([]);
  });

  test('contains all templates, and the code and types of each entry point', () => {
    const shipped = ['templates/channel', 'templates/handler', 'templates/email/parts'].flatMap((path) =>
      readdirSync(join(root, path), { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile())
        .map((entry) => join(entry.parentPath, entry.name).slice(root.length + 1)),
    );
    const needed = [
      ...shipped,
      ...doors.flatMap(([, door]) => [door.types, door.default].map((path) => path.slice(2))),
    ];
    expect(needed.filter((path) => !tarball.files.includes(path))).toEqual([]);
  });

  test('has an entry point for each library, also for compilers that ignore `exports`', () => {
    const libraries = readdirSync(join(root, 'libs')).filter((name) =>
      existsSync(join(root, 'libs', name, 'src/index.ts')),
    );
    const internal = ['admin', 'handlers', 'monitoring', 'operations', 'options', 'pages', 'queue', 'utils'];
    const others = libraries.filter((name) => ![...internal, 'deliveries'].includes(name)).map((name) => `./${name}`);
    expect(doors.map(([door]) => door).toSorted()).toEqual(['.', './migrations', ...others].toSorted());
    expect(packageJson.typesVersions['*']).toEqual(
      Object.fromEntries(doors.slice(1).map(([door, { types }]) => [door.slice(2), [types]])),
    );
    expect([packageJson.main, packageJson.types]).toEqual([doors[0]![1].default, doors[0]![1].types]);
  });

  test('has the code of each library in one file, beside the entry points', () => {
    const scripts = tarball.files.filter((path) => /^build\/.*\.js$/.test(path));
    const expected = [
      ...readdirSync(join(root, 'libs')).map((name) => `build/libs/${name}/src/bundle.js`),
      'build/migrations/bundle.js',
      ...doors.map(([, door]) => door.default.slice(2)),
      ...['bin', 'run-standalone', 'describe-webhooks', 'commands/dashboard.command', 'dashboard/http-adapter'].map(
        (name) => `build/libs/commands/src/${name}.js`,
      ),
      ...['add', 'generate'].map((name) => `build/libs/schematics/src/${name}.js`),
    ];
    expect(scripts).toEqual(expected.toSorted());
  });

  test('exports the same names to require() and import', () => {
    const program = `
      const names = ${JSON.stringify(doors.map(([door]) => nameOf(door)))};
      (async () => {
        for (const name of names) {
          const required = Object.keys(require(name)).toSorted();
          const { default: all, ...imported } = await import(name);
          delete imported['module.exports'];
          delete imported.__esModule;
          if (required.length === 0) throw new Error(name + ' is empty');
          require('node:assert').deepEqual(Object.keys(imported).toSorted(), required, name);
        }
      })();`;
    // Inside the package, its own name resolves through its `exports`; its optional peers are installed here.
    expect(execFileSync(process.execPath, ['-e', program], { cwd: tarball.source, encoding: 'utf8' })).toBe('');
  });

  test('loads the admin routes and OpenAPI only if they are used', () => {
    const program = `
      const { DeliveriesModule } = require('nest-deliveries');
      const loaded = () => ['@nestjs/swagger', 'libs/admin'].filter((name) =>
        Object.keys(require.cache).some((path) => path.includes('/' + name + '/')));
      DeliveriesModule.forRoot();
      const before = loaded();
      DeliveriesModule.forRoot({ admin: { guards: [{ canActivate: () => false }], isOperator: () => true } });
      console.log(JSON.stringify([before, loaded()]));`;
    const seen = execFileSync(process.execPath, ['-e', program], { cwd: tarball.source, encoding: 'utf8' });
    expect(JSON.parse(seen)).toEqual([[], ['@nestjs/swagger', 'libs/admin']]);
  });
});

describe('the imports of the compiled code', () => {
  const { dependencies, peerDependencies } = packageJson;
  const imported = (path: string): string[] => [
    ...new Set(
      [
        ...readFileSync(join(tarball.source, path), 'utf8').matchAll(/(?:require|import)\(['"]([^.'"][^'"]*)['"]\)/g),
      ].map(([, name]) => name!),
    ),
  ];
  const packageOf = (name: string): string =>
    name
      .split('/')
      .slice(0, name.startsWith('@') ? 2 : 1)
      .join('/');
  const scripts = (): string[] => tarball.files.filter((path) => path.startsWith('build/') && path.endsWith('.js'));
  const outside = (name: string): boolean => !name.startsWith('node:');

  test('match the declared dependencies', () => {
    const used = new Set(scripts().flatMap(imported).filter(outside).map(packageOf));
    expect([...used].toSorted()).toEqual(Object.keys({ ...dependencies, ...peerDependencies }).toSorted());
  });

  test('use require(), because Jest needs --experimental-vm-modules for import() in CommonJS', () => {
    const importing = /\bimport\(['"]/;
    expect(scripts().filter((path) => importing.test(readFileSync(join(tarball.source, path), 'utf8')))).toEqual([]);
  });
});

test('the peer ranges are those that were tested', () => {
  expect(packageJson.peerDependencies).toEqual(testedPeers);
});

describe('docs/reference/versions-and-speed.md', () => {
  const page = readFileSync(join(root, 'docs/reference/versions-and-speed.md'), 'utf8');
  const { dependencies, peerDependencies, peerDependenciesMeta } = packageJson;
  const rows = (marker: string, text = page): string[][] =>
    text
      .split(`<!-- ${marker}:begin -->`)[1]!
      .split(`<!-- ${marker}:end -->`)[0]!
      .split('\n')
      .filter((line) => line.startsWith('| `'))
      .map((line) =>
        line
          .split(/(?<!\\)\|/)
          .slice(1, -1)
          .map((cell) => cell.trim().replaceAll('`', '').replaceAll('\\|', '|')),
      );

  test('lists each dependency with its range, size and reason', () => {
    const documented = rows('dependencies', readFileSync(join(root, 'ARCHITECTURE.md'), 'utf8'));
    expect(documented.map(([name, range]) => [name, range])).toEqual(Object.entries(dependencies));
    for (const [name, , size, why] of documented) {
      expect([name, isAbout(installedSize(name!), Number.parseInt(size!, 10))]).toEqual([name, true]);
      expect(why!.length).toBeGreaterThan(20);
    }
  });

  test('states the size of the package, and of its download', () => {
    const stated = /The package itself takes about (\d+) kB/.exec(page)?.[1];
    // The size grows with each guide.
    expect(Math.abs(tarball.unpackedSize / 1_000 / Number(stated) - 1)).toBeLessThan(0.25);
    const download = /The\sdownload\sis\sabout\s(\d+)\skB/.exec(page)?.[1];
    expect(isAbout(statSync(tarball.path).size / 1_000, Number(download))).toBe(true);
  });

  test('lists each peer with its range, and whether it is required', () => {
    const documented = rows('peers');
    expect(documented.map(([name, range]) => [name, range])).toEqual(Object.entries(peerDependencies));
    const needed = documented.filter(([, , when]) => when === 'always').map(([name]) => name!);
    expect(needed).toEqual(Object.keys(peerDependencies).filter((name) => !(name in peerDependenciesMeta)));
  });
});

/** Size in kB of a package with all its dependencies. */
function installedSize(name: string, counted = new Set<string>()): number {
  if (counted.has(name)) return 0;
  counted.add(name);
  const place = join(root, 'node_modules', name);
  const files = readdirSync(place, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const own = files.reduce((sum, file) => sum + statSync(join(file.parentPath, file.name)).size, 0) / 1_000;
  const manifest = JSON.parse(readFileSync(join(place, 'package.json'), 'utf8')) as Record<string, object | undefined>;
  const needed = Object.keys({ ...manifest.dependencies, ...manifest.optionalDependencies });
  return needed.reduce((sum, each) => sum + installedSize(each, counted), own);
}

/** A tolerance for new releases of dependencies. */
const isAbout = (size: number, stated: number): boolean => Math.abs(size - stated) < Math.max(5, stated / 10);

test('a NestJS 12 application in CommonJS can be built with the package, and delivers', async () => {
  const application = join(folder, 'application');
  await makeApplication(application, tarball.path, nest12('commonjs'));
  const seen = await useApplication(application);
  expect(seen).toMatchObject(whatIsSeen);
  const without = ['@nestjs-modules/mailer', 'jose', 'nodemailer', '@nestjs/swagger'];
  expect(without.filter((name) => existsSync(join(application, 'node_modules', name)))).toEqual([]);
  const [needy, rest] = [
    ['backchannel-logout'],
    ['', 'webhooks', 'outbound-http', 'migrations', 'commands', 'email', 'brokers'],
  ];
  const loadEach = `
    for (const name of ${JSON.stringify([...rest, ...needy].map(nameOf))}) {
      try { require(name); console.log('fine') } catch (error) { console.log(error.code) }
    }`;
  const results = execFileSync(process.execPath, ['-e', loadEach], { cwd: application, encoding: 'utf8' });
  expect(results.trim().split('\n')).toEqual([...rest.map(() => 'fine'), ...needy.map(() => 'MODULE_NOT_FOUND')]);

  // The application has the peers already, so this installs nothing.
  const nest = (...args: string[]): string =>
    execFileSync(join(root, 'node_modules/.bin/nest'), args, { cwd: application, encoding: 'utf8' });
  writeFileSync(join(application, 'nest-cli.json'), JSON.stringify({ sourceRoot: 'made' }));
  mkdirSync(join(application, 'made'));
  const appModule = join(application, 'made/app.module.ts');
  writeFileSync(
    appModule,
    `import { Module } from '@nestjs/common';\n\n@Module({ imports: [] })\nexport class AppModule {}\n`,
  );
  nest('add', 'nest-deliveries', '--skip-install');
  nest('generate', '--collection', 'nest-deliveries', 'channel', 'crmSync');
  expect(readFileSync(appModule, 'utf8')).toBe(`import { Module } from '@nestjs/common';
import { DeliveriesModule } from 'nest-deliveries';
import { CrmSyncChannel } from './crm-sync/crm-sync.channel';

@Module({ imports: [DeliveriesModule.forRoot()], providers: [CrmSyncChannel] })
export class AppModule {}
`);
  const written = (name: string): string => readFileSync(join(application, 'made/crm-sync', name), 'utf8');
  expect(written('crm-sync.channel.ts')).toMatch(/name: 'crm-sync'[^]*class CrmSyncChannel[^]*CRM_SYNC_URL/);
  expect(written('crm-sync.channel.spec.ts')).toMatch(
    /from '\.\/crm-sync\.channel'[^]*schema: 'test_crm_sync_channel'/,
  );
  nest('generate', '--collection', 'nest-deliveries', 'handler', 'searchIndex');
  expect(readFileSync(appModule, 'utf8')).toContain('providers: [CrmSyncChannel, SearchIndexHandler]');
  expect(readFileSync(join(application, 'made/search-index/search-index.handler.ts'), 'utf8')).toMatch(
    /'search_index_requested', {[^]*subject: \(event\) => event\.id[^]*class SearchIndexHandler[^]*\(searchIndexRequested, { name: 'search-index' }/,
  );

  const database = await createTestDatabase({ empty: true });
  const run = (command: string, ...args: string[]): string =>
    execFileSync(command, args, { cwd: application, encoding: 'utf8' });
  const bin = join(application, 'node_modules/.bin/nest-deliveries');
  const deliveries = (...args: string[]): string => run(bin, ...args);
  writeFileSync(join(application, '.env'), `DATABASE_URL=${database.url}\n`);
  expect(deliveries('--help')).toMatch(/^Usage: nest-deliveries [^]*migrate .*Create or update the tables/);
  expect(run('npx', '--no', '--', 'nest-deliveries', 'migrate')).toMatch(/^Applied version 1/);
  expect(deliveries('migrate', '--status')).toContain('up to date');
  expect(JSON.parse(deliveries('list', '--json'))).toEqual({ deliveries: [] });

  const dashboardArgs = ['dashboard', '--port', '0'];
  const shell = { cwd: application, env: { PATH: process.env.PATH } };
  const dashboard = await dashboardOf(spawn(bin, dashboardArgs, shell));
  try {
    expect((await fetch(new URL('/nest-deliveries/now', dashboard.link))).status).toBe(403);
  } finally {
    await dashboard.close();
  }
  rmSync(join(application, 'node_modules/@nestjs/platform-express'), { recursive: true });
  expect(spawnSync(bin, dashboardArgs, { ...shell, encoding: 'utf8', timeout: 120_000 }).stderr).toBe(
    'nest-deliveries: The dashboard needs an HTTP adapter: run "npm install @nestjs/platform-express@12".\n',
  );
  await database.drop();
}, 300_000);
