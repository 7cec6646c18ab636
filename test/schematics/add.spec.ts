import { add } from '../../libs/schematics/src/add';
import { handler } from '../../libs/schematics/src/generate';
import type { Tree } from '../../libs/schematics/src/project';

const appModule = (imports: string, modules: string): string =>
  `import { Module } from '@nestjs/common';\n${imports}\n@Module({ imports: [${modules}] })\nexport class AppModule {}\n`;

/** Runs the schematic on these files of an application with TypeORM. */
function run(sources: Record<string, string>, options = {}, schematic: typeof add = add) {
  const manifest = { dependencies: { '@nestjs/core': '^11.0.0', '@nestjs/typeorm': '^11.0.0' } };
  const files: Record<string, string> = { 'package.json': JSON.stringify(manifest), ...sources };
  const write = (path: string, content: Buffer | string) => void (files[path] = String(content));
  const tree = {
    exists: (path) => path in files,
    read: (path) => (path in files ? Buffer.from(files[path]!) : null),
    create: write,
    overwrite: write,
    getDir: (folder) => ({
      subfiles: [],
      visit: (visitor) => Object.keys(files).forEach((path) => path.startsWith(folder) && visitor(path)),
    }),
  } satisfies Tree;
  const [said, tasks]: [string[], object[]] = [[], []];
  const say = (text: string) => void said.push(text);
  schematic(options)(tree, { logger: { info: say, warn: say }, addTask: (task) => void tasks.push(task) });
  return { module: files['src/app.module.ts'], manifest: JSON.parse(files['package.json']!), said, tasks, files };
}

const plain = { 'src/app.module.ts': appModule('', '') };

it('installs the peers, and leads to a handler', () => {
  const { tasks, said } = run(plain);
  expect(tasks).toHaveLength(1);
  expect(said.at(-1)).toBe('Create your first handler: npx nest generate --collection nest-deliveries handler <name>');
});

it.each([
  ['@prisma/client', 'Prisma'],
  ['@prisma/orm-postgres', 'Prisma'],
  ['drizzle-orm', 'Drizzle'],
  ['@mikro-orm/core', 'MikroORM'],
  ['kysely', 'Kysely'],
  ['knex', 'Knex'],
  ['sequelize', 'Sequelize'],
  ['postgres', 'Postgres.js'],
  ['postgres-array', 'pg'],
])('recognizes %s as %s, and connects with DATABASE_URL', (name, client) => {
  const { module, said } = run({ ...plain, 'package.json': JSON.stringify({ devDependencies: { [name]: '1' } }) });
  expect(String(said)).toContain(`your ${client} transactions`);
  expect(module).toContain('forRoot({ connection: process.env.DATABASE_URL })');
});

it('adds only missing peers, in the version for NestJS 12, and installs nothing the second time', () => {
  const json = JSON.stringify({ dependencies: { '@nestjs/core': '^12.0.0' }, devDependencies: { pg: '8' } });
  const { manifest, files } = run({ ...plain, 'package.json': json });
  expect(JSON.stringify(manifest.dependencies)).toBe('{"@nestjs/core":"^12.0.0","@nestjs/schedule":"^12.0.0"}');
  expect(JSON.stringify(manifest.devDependencies)).toBe('{"@types/pg":"^8.11.0","pg":"8"}');
  expect(run(files).tasks).toEqual([]);
});

it('shows how to see payloads and errors outside production, and leaves them hidden', () => {
  const { module, said } = run(plain);
  expect(String(said)).toMatch(/errorDetails: (process.env.NODE_ENV !== 'production'),.*canSeePayload: \(\) => \1/s);
  expect(module).toContain('DeliveriesModule.forRoot()');
});

it.each([{ skipInstall: true }, { s: true }])('only lists the peers with %j', (flag) => {
  const { tasks, manifest, said } = run(plain, flag);
  expect(tasks).toEqual([]);
  expect(manifest.dependencies).toMatchObject({ pg: '^8.11.0', '@nestjs/schedule': '^6.0.0' });
  expect(said).toContain('Install the dependencies that were added to package.json.');
});

it.each(['DeliveriesModule', 'DeliveriesModule.forRoot()'])('uses another name beside an own %s', (own) => {
  const imported = "import { DeliveriesModule } from './deliveries/deliveries.module';\n";
  const { module } = run({ 'src/app.module.ts': appModule(imported, own) });
  expect(module).toBe(
    appModule(
      `${imported}import { DeliveriesModule as NestDeliveriesModule } from 'nest-deliveries';\n`,
      `${own}, NestDeliveriesModule.forRoot()`,
    ),
  );
  expect(run({ 'src/app.module.ts': module! }).module).toBe(module);
});

it('uses an import that exists, and is not misled by a longer name', () => {
  const imported = "import { DeliveriesModule, DeliveryRecorder } from 'nest-deliveries';\n";
  expect(run({ 'src/app.module.ts': appModule(imported, 'FoodDeliveriesModule.forRoot()') }).module).toBe(
    appModule(imported, 'FoodDeliveriesModule.forRoot(), DeliveriesModule.forRoot()'),
  );
});

it('adds nothing if another module configures it, unless that is a test', () => {
  const other = appModule("import { DeliveriesModule as Q } from 'nest-deliveries';\n", 'Q.forRootAsync({})');
  const { module, said } = run({ ...plain, 'src/queue/queue.module.ts': other });
  expect(module).toBe(plain['src/app.module.ts']);
  expect(said).toContain('DeliveriesModule is already set up in src/queue/queue.module.ts.');
  const tests = { 'src/queue.spec.ts': other, 'src/app.e2e-spec.ts': other, 'src/queue.test.ts': other };
  expect(run({ ...plain, ...tests }).module).toContain('DeliveriesModule.forRoot()');
});

it('keeps the line endings and the indentation of the files that it changes', () => {
  const manifest = JSON.stringify({ dependencies: { '@nestjs/core': '^11.0.0' } }, null, '\t');
  const [json, module] = [`${manifest}\n`, appModule('', '')].map((text) => text.replaceAll('\n', '\r\n'));
  const { files } = run({ 'package.json': json!, 'src/app.module.ts': module! });
  expect(files['package.json']).toContain('\r\n\t\t"pg": ');
  expect(files['src/app.module.ts']).toContain("from 'nest-deliveries';\r\n");
  expect(Object.values(files).join('')).not.toMatch(/(?<!\r)\n/);
});

it.each([
  ["import { AppModule } from './modules/app.module';", 'create(AppModule)', 'src/modules/app.module.ts'],
  ['import { A, Root as B } from "./root.js"', 'create<NestExpressApplication>(\r\n  B, {})', 'src/root.ts'],
  ["import Root from '@/core/root';", 'createApplicationContext(Root.register())', 'src/core/root.ts'],
  ["import { Api } from 'src/api';", 'createMicroservice<Options<Tcp>>(Api)', 'src/api/index.ts'],
  ["import { Api } from '@modules/api.module';", 'create(Api)', 'src/modules/api.module.ts'],
])('follows %s in main.ts', (imported, call, path) => {
  const main = `import { NestFactory } from '@nestjs/core';\n${imported}\n// NestFactory.create(Old)\nNestFactory.${call};\n`;
  const { files, module } = run({ ...plain, 'src/main.ts': main, [path]: appModule('', '') });
  expect(files[path]).toContain('DeliveriesModule.forRoot()');
  expect(module).toBe(plain['src/app.module.ts']);
});

it('follows the entry file of nest-cli.json', () => {
  const { files } = run({
    'nest-cli.json': '{ "entryFile": "bin/server" }',
    'src/bin/server.ts': "import { Root } from '../root';\nNestFactory.create(Root);",
    'src/root.ts': appModule('', ''),
  });
  expect(files['src/root.ts']).toContain('DeliveriesModule.forRoot()');
});

describe('with several projects in nest-cli.json', () => {
  const library = { type: 'library', entryFile: 'index', sourceRoot: 'libs/shared/src' };
  const api = { type: 'application', entryFile: 'main', sourceRoot: 'apps/api/src' };
  const worker = { type: 'application', entryFile: 'worker', sourceRoot: 'apps/worker/src' };
  const main = "import { Root } from './root';\nconst app = await NestFactory.create(Root);\n";

  it.each([
    ['a library', { sourceRoot: 'src', projects: { library } }, 'src/main.ts'],
    ['a library before its own entry file', { projects: { library }, entryFile: 'server' }, 'src/server.ts'],
    ['a second entry file', { projects: { worker: { ...worker, sourceRoot: 'src' } } }, 'src/main.ts'],
    ['another default', { sourceRoot: api.sourceRoot, projects: { api, worker } }, 'apps/worker/src/worker.ts'],
    [
      'itself as the default',
      { sourceRoot: worker.sourceRoot, projects: { api, worker } },
      'apps/worker/src/worker.ts',
    ],
  ])('finds the application beside %s', (_, config, entry) => {
    const sourceRoot = entry.replace(/\/[^/]+$/, '');
    const sources = { 'src/worker.ts': main, [entry]: main, [`${sourceRoot}/root.ts`]: appModule('', '') };

    for (const name of ['nest-cli.json', '.nest-cli.json']) {
      const { files } = run({ ...sources, [name]: JSON.stringify(config) }, { sourceRoot });

      expect(files[entry]).toContain('app.enableShutdownHooks();');
      expect(files[`${sourceRoot}/root.ts`]).toContain('DeliveriesModule.forRoot()');
    }
  });
});

it('takes app.module.ts if main.ts leads to a file without a module', () => {
  const main = "import { AppModule } from './index';\nNestFactory.create(AppModule);";
  const { module } = run({ ...plain, 'src/main.ts': main, 'src/index.ts': "export * from './app.module';" });
  expect(module).toContain('DeliveriesModule.forRoot()');
});

describe('shutdown hooks', () => {
  const mainWith = (...lines: string[]): string =>
    `async function bootstrap() {\n${lines.map((line) => `  ${line}\n`).join('')}}\n`;
  const create = 'const app = await NestFactory.create(AppModule);';
  const enable = 'app.enableShutdownHooks();';

  it.each([
    [create, enable],
    [`${create} // app.enableShutdownHooks();`, enable],
    ['let app = await NestFactory.create(A /* ) */, `)`);', enable],
    ['const worker = await NestFactory.createApplicationContext(AppModule)', 'worker.enableShutdownHooks()'],
    [
      `const app: App = await NestFactory.create<App>(\n AppModule, // :)\n new Adapter({ url: 'http://a/)' }),\n);`,
      enable,
    ],
  ])('are enabled once after %j', (creation, added) => {
    const rest = 'await prisma.enableShutdownHooks(app);';
    const { files } = run({
      ...plain,
      'src/main.ts': mainWith(creation, rest),
      'src/other.ts': mainWith(create, enable),
    });
    expect(files['src/main.ts']).toBe(mainWith(creation, added, rest));
    expect(run(files).files).toEqual(files);
  });

  it.each([
    [mainWith('const app = await createApp();'), 'Add app.enableShutdownHooks()'],
    [mainWith('const url = await NestFactory.create(AppModule)', '.then(listen);'), 'Add app.enableShutdownHooks()'],
    [mainWith(create, 'const other = await NestFactory.create(Other);'), 'Add app.enableShutdownHooks()'],
    [mainWith(create, `process.on('SIGTERM', stop);`), 'awaits app.close()'],
    [mainWith(create, `process.once('SIGTERM', stop);`), 'awaits app.close()'],
  ])('are explained instead for %j', (main, advice) => {
    const { files, said } = run({ ...plain, 'src/main.ts': main });
    expect(files['src/main.ts']).toBe(main);
    expect(said).toContainEqual(expect.stringContaining(advice));
  });
});

describe('nest generate', () => {
  const generate = (options: object, type?: string) =>
    run({ 'package.json': JSON.stringify({ type }) }, options, handler).files;

  it.each(['sendMail', 'send_mail', 'Send Mail', 'SendMailHandler', 'send-mail.handler'])(
    'reads the name %j',
    (name) => {
      const files = generate({ name });
      const source = files['/src/send-mail/send-mail.handler.ts'];
      expect(source).toMatch(/const sendMailRequested.*'send_mail_requested'.*class SendMailHandler.*'send-mail'/s);
      expect(files['/src/send-mail/send-mail.handler.spec.ts']).toContain("from './send-mail.handler';");
    },
  );

  it.each(['', '2fa', 'a.b'])('refuses the name %j', (name) => expect(() => generate({ name })).toThrow('a letter'));

  it('follows path, flat and spec, and imports with .js in an ES module', () => {
    const files = generate({ name: 'b/c', path: 'a', flat: true, spec: false });
    expect(Object.keys(files)).toEqual(['package.json', '/src/a/b/c.handler.ts']);
    expect(generate({ name: 'c' }, 'module')['/src/c/c.handler.spec.ts']).toContain("from './c.handler.js';");
  });
});
