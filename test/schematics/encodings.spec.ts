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

describe.each<[string, (text: string) => Buffer]>([
  ['UTF-8 with a byte order mark', (text) => Buffer.from(`\ufeff${text}`)],
  ['UTF-16 of PowerShell', (text) => Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le')],
  ['big-endian UTF-16', (text) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16()],
  ['Latin-1', (text) => Buffer.from(text, 'latin1')],
])('with files in %s', (_, encode) => {
  it('nest add makes the usual edits once, and keeps the encoding', () => {
    const usual = mapFiles(run(add({}), project), String);
    expect(Object.values(usual).join()).toMatch(/"pg".*enableShutdownHooks.*DeliveriesModule.forRoot/s);

    const edited = run(add({}), mapFiles(project, encode));

    expect(edited).toEqual(mapFiles(usual, encode));
    expect(run(add({}), edited)).toEqual(edited);
  });

  it('nest generate sees that the project is an ES module', () => {
    const files = run(handler({ name: 'crm' }), mapFiles(project, encode));
    expect(String(files['/src/crm/crm.handler.spec.ts'])).toContain("from './crm.handler.js'");
  });
});

it.each(['{ "name": "shop", }', '', 'null', '[]'])('names package.json if it contains %j', (text) => {
  for (const rule of [add({}), handler({ name: 'crm' })]) {
    expect(() => run(rule, { ...project, 'package.json': text })).toThrow(/^package\.json .*JSON/);
  }
});
