import { add } from '../../libs/schematics/src/add';
import { handler } from '../../libs/schematics/src/generate';
import type { Rule } from '../../libs/schematics/src/project';

const project: Record<string, string> = {
  'package.json': '{\n  "author": "Zoë",\n  "type": "module"\n}\n',
  'nest-cli.json': '{ "entryFile": "server" }',
  'src/server.ts': "import { Shop } from './shop';\n// Café\nconst app = await NestFactory.create(Shop);\n",
  'src/shop.ts': "import { Module } from '@nestjs/common';\n// Café\n@Module({ imports: [] })\nexport class Shop {}\n",
};

const mapFiles = <From, To>(files: Record<string, From>, convert: (content: From) => To): Record<string, To> =>
  Object.fromEntries(Object.entries(files).map(([path, content]) => [path, convert(content)]));

/** Runs a schematic on these files, and returns all files afterwards. */
function run(rule: Rule, given: Record<string, string | Buffer>): Record<string, Buffer> {
  const files = mapFiles(given, (content) => Buffer.from(content));
  const write = (path: string, content: string | Buffer) => void (files[path] = Buffer.from(content));
  const tree = {
    exists: (path: string) => path in files,
    read: (path: string) => files[path] ?? null,
    create: write,
    overwrite: write,
    getDir: () => ({ subfiles: [], visit: (visitor: (path: string) => void) => Object.keys(files).forEach(visitor) }),
  };
  rule(tree, { logger: { info: jest.fn(), warn: jest.fn() }, addTask: jest.fn() });
  return files;
}

it('edits files with a byte order mark like any others', () => {
  const usual = run(add({}), project);
  expect(Object.values(usual).join()).toMatch(/"pg".*enableShutdownHooks.*DeliveriesModule.forRoot/s);

  const marked = mapFiles(project, (text) => `\ufeff${text}`);

  expect(run(add({}), marked)).toEqual({ ...usual, 'nest-cli.json': Buffer.from(marked['nest-cli.json']!) });
});

describe.each<[string, (text: string) => Buffer]>([
  ['UTF-16 of PowerShell', (text) => Buffer.from(`\ufeff${text}`, 'utf16le')],
  ['UTF-16 without a byte order mark', (text) => Buffer.from(text.replaceAll(/[ëé]/g, 'e'), 'utf16le')],
  ['Latin-1', (text) => Buffer.from(`${text}é`, 'latin1')],
])('a file in %s', (_, encode) => {
  it.each(Object.keys(project))('is refused by its name if it is %s', (path) => {
    const files = { ...project, [path]: encode(project[path]!) };
    expect(() => run(add({}), files)).toThrow(`${path} is not UTF-8, or has a NUL character. Save it as UTF-8`);
  });

  it('is no obstacle if the command neither needs nor edits it', () => {
    const files = run(add({}), { ...project, 'src/other.ts': encode('// Café') });
    expect(String(files['src/shop.ts'])).toContain('DeliveriesModule.forRoot');
  });
});

it.each(['{ "name": "shop", }', '', 'null', '[]'])('names package.json if it contains %j', (text) => {
  for (const rule of [add({}), handler({ name: 'crm' })]) {
    expect(() => run(rule, { ...project, 'package.json': text })).toThrow(/^package\.json .*JSON/);
  }
});
