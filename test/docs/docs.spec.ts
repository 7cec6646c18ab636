import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { checkTemplateFolder } from 'nest-deliveries/email';
import packageJson from '../../package.json';
import { type Result, runsOf } from '../bench/report/result';
import { diskCells, walCells } from '../bench/report/sizing';
import { checkout, lastRelease } from '../support/releases/checkout';
import { commandCells } from './command-table';
import { messageKinds } from './email/message-kinds';
import { generatedTable } from './generated-table';
import { applyBlock, fileOf, guideBlocks, guidePages, withoutIndent } from './guide-blocks';
import { handlerOptionCells } from './handler-options';
import { headlineFigures, headlineLines } from './headline-figures';
import { documentedOptions, optionRows, uncommented } from './option-tables';
import { returnedFieldCells } from './returned-fields';
import { adminFilterCells, adminRouteCells, webhookRouteCells } from './route-tables';

const root = resolve(__dirname, '../..');
const pages = ['.', '.github', 'docs', 'examples', 'libs', 'migrations', 'scripts', 'src', 'test'].flatMap((folder) =>
  markdownIn(folder),
);

function markdownIn(folder: string): string[] {
  const entries = readdirSync(join(root, folder), { recursive: folder !== '.' }) as string[];
  return entries
    .filter((name) => name.endsWith('.md') && !name.endsWith('.api.md') && !name.includes('node_modules'))
    .map((name) => join(folder, name));
}

const read = (page: string): string => readFileSync(join(root, page), 'utf8');

test('there are pages to check', () => {
  expect(pages).toEqual(expect.arrayContaining(['README.md', 'CHANGELOG.md', 'docs/reference/options.md']));
});

/** Lists what a check finds in the pages, each with its page. */
const findInPages = (find: (text: string, page: string) => string[]): string[] =>
  pages.flatMap((page) => find(read(page), page).map((found) => `${page}: ${found}`));

test('every file that a page links to or mentions exists', () => {
  const missing = findInPages((text, page) => {
    const links = [...text.matchAll(/\]\((?!https?:|#|mailto:)([^)#\s]+)/g)].map((match) =>
      resolve(root, dirname(page), match[1]!),
    );
    // Paths such as `libs/…` and `src/…` in code spans. Placeholders and patterns are excluded.
    const named = [...text.matchAll(/`((?:libs|src|test|migrations|templates|docs|scripts|\.ci)\/[^`\s<>*{}…]+)`/g)];
    const files = [...links, ...named.map((match) => resolve(root, match[1]!))];
    return files.filter((file) => !existsSync(file));
  });
  expect(missing).toEqual([]);
});

/** Anchors of a page's headings, as GitHub generates them. */
function anchorsOf(page: string): string[] {
  const text = read(page).replaceAll(/^```.*?^```$/gms, '');
  return [...text.matchAll(/^#+ (.+)$/gm)].map(([, heading]) =>
    heading!
      .replace(/\]\(.*\)/, '')
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}_ -]/gu, '')
      .replaceAll(' ', '-'),
  );
}

const anchorsByPage = new Map(pages.map((page) => [page, anchorsOf(page)]));

const leadsNowhere = (link: string): boolean => {
  const [page, anchor] = link.split('#') as [string, string?];
  return !existsSync(join(root, page)) || (anchor !== undefined && !anchorsByPage.get(page)?.includes(anchor));
};

test('the sections that the alert rules of the last release link to exist', () => {
  const rules = readFileSync(join(checkout(lastRelease), 'docs/observability/alert-rules.yml'), 'utf8');
  const links = rules.match(/docs\/[a-z/-]+\.md(#[a-z0-9-]+)?/g)!;
  expect(links).toContain('docs/operations/runbooks.md#one-receiver-is-failing');
  expect(links.filter(leadsNowhere)).toEqual([]);
});

test('the pages and sections that messages, comments and alerts name exist', () => {
  const sources = ['libs', 'migrations', 'docs/observability'].flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => /\.(ts|yml|json)$/.test(name))
      .map((name) => read(join(folder, name))),
  );
  const links = sources.flatMap((text) => text.match(/docs\/[a-z/-]+\.md(#[a-z0-9-]+)?/g) ?? []);
  expect(links).toContain('docs/handlers/several-applications.md#undo-a-rename');
  expect(links.filter(leadsNowhere)).toEqual([]);
});

test('every section that a page links to exists', () => {
  const missing = findInPages((text, page) =>
    [...text.matchAll(/\]\(([^)#\s:]*)#([^)\s]+)\)/g)]
      .map(([, path, anchor]) => `${path ? join(dirname(page), path) : page}#${anchor}`)
      .filter(leadsNowhere),
  );
  expect(missing).toEqual([]);
});

test('every npm script that a page names exists', () => {
  const missing = findInPages((text) =>
    [...text.matchAll(/npm run (?:--silent )?([a-z][a-z0-9:-]*)/g)]
      .map((match) => match[1]!)
      .filter((name) => !(name in packageJson.scripts)),
  );
  expect(missing).toEqual([]);
});

test.each(documentedOptions)('the options table of $name is generated from the code', (options) => {
  const cells = [['Option', 'Default', 'What it does'], ...optionRows(options)];
  expect(generatedTable('docs/reference/options.md', options.marker, cells)).toEqual(cells);
});

test('the table of handler options is generated from the code', () => {
  const cells = handlerOptionCells();
  expect(generatedTable('docs/reference/options.md', 'handler-options', cells)).toEqual(cells);
});

test.each([
  ['commands', commandCells],
  ['routes', adminRouteCells],
  ['filters', adminFilterCells],
  ['webhook-routes', webhookRouteCells],
  ['fields', returnedFieldCells],
])('the table of %s is generated from the code', async (marker, generate) => {
  const cells = await generate();
  expect(generatedTable('docs/reference/commands-routes-errors.md', marker, cells)).toEqual(cells);
});

test('the table of figures in the README is generated from one run of the benchmark', () => {
  const result = JSON.parse(read('docs/performance/result.json')) as Result;
  const cells = headlineFigures(result);
  expect(generatedTable('README.md', 'figures', cells)).toEqual(cells);

  expect(runsOf(result, ...headlineLines)).toHaveLength(1);
});

test.each([
  ['disk', diskCells],
  ['wal', walCells],
])('the table of %s on the page about the database is generated from the benchmark', (marker, cellsFrom) => {
  const cells = cellsFrom(JSON.parse(read('docs/performance/result.json')) as Result);
  expect(generatedTable('docs/operations/database.md', marker, cells)).toEqual(cells);
});

test.each(documentedOptions)('editors show a comment for each option of $name', (options) => {
  expect(uncommented(options)).toEqual([]);
});

test('the first page of the docs links to all others', () => {
  const linked = [...read('docs/README.md').matchAll(/\]\(([a-z/-]+\.md)/g)].map((match) => match[1]!);
  const unlisted = /^README\.md$|^generated\//;
  const own = markdownIn('docs')
    .map((page) => page.slice('docs/'.length))
    .filter((name) => !unlisted.test(name));
  expect(own).toContain('guide/first-handler.md');
  expect(own.filter((name) => !linked.includes(name))).toEqual([]);
});

/** Code blocks whose first line is a comment with a file name. */
const namedCode = (page: string): string[][] =>
  [...read(page).matchAll(/^```ts\n\/\/ (\S+\.ts)\n(.*?)^```$/gms)].map((match) => match.slice(1));

/** The files that contain the documented code, so that it is compiled and linted. */
const codeOfDocs = readdirSync(join(root, 'test/docs'), { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.ts') && name.includes('/'))
  .map((name) => ({ name: basename(name), text: read(join('test/docs', name)) }));

const unindentedCode = codeOfDocs.map(({ text }) => `\n${withoutIndent(text)}`);

// Blocks that change a file of the guide are left to the test of the guide's application.

test('the code in each page is part of compiled files', () => {
  const files = findInPages((_, page) =>
    namedCode(page)
      .filter(([name, code]) => !codeOfDocs.some((file) => file.name === name && file.text === code))
      .map(([name]) => name!),
  );
  expect(files).toEqual([]);
  const parts = findInPages((text) =>
    [...text.matchAll(/^```ts\n(?!\/\/ (?:Add to )?\S+\.ts\n)(.*?)^```$/gms)]
      .flatMap(([, code]) => withoutIndent(code!).split(/\n{2,}/))
      .filter((part) => !unindentedCode.some((file) => file.includes(`\n${part.trimEnd()}\n`))),
  );
  expect(parts).toEqual([]);
});

test('the lines that a diff leaves are part of compiled files', () => {
  // The changelog's diffs are single lines of users' programs.
  const results = findInPages((text, page) =>
    page === 'CHANGELOG.md'
      ? []
      : [...text.matchAll(/^```diff\n(?! \/\/ \S+\.ts\n)(.*?)^```$/gms)]
          .map(([, diff]) => withoutIndent(diff!.replaceAll(/^-.*\n/gm, '').replaceAll(/^\+/gm, '')))
          .filter((code) => !unindentedCode.some((file) => file.includes(code))),
  );
  expect(results).toEqual([]);
});

test('each page of the guide ends with a link to the next one', () => {
  const nextOf = (page: string) => /\*\*Next:\*\* \[.+\]\((\S+)\)\.\n$/.exec(read(`docs/guide/${page}`))?.[1];
  expect(guidePages).toHaveLength(10);
  expect(guidePages.slice(0, -1).map(nextOf)).toEqual(guidePages.slice(1));
});

test('the guide gets from `nest new` to the end of its demonstration in at most 15 commands', () => {
  const commands = guideBlocks
    .filter(({ page, language }) => language === 'sh' && guidePages.indexOf(page) < 2)
    .flatMap(({ code }) => code.trimEnd().split(/\n|&&|;/))
    .filter((line) => !line.startsWith('#'));
  const fromNestNew = commands.slice(commands.findIndex((line) => line.startsWith('npx @nestjs/cli new')));

  expect(fromNestNew).toContain('npx nest-deliveries dashboard');
  expect(fromNestNew.length).toBeLessThanOrEqual(15);
});

/** A file's code without its layout and the order of its imports. */
function normalized(source: string) {
  const namedImports = /^import {([^}]*)} from (.*)$/gm;
  const imports = [...source.matchAll(namedImports)].flatMap(([, names, from]) =>
    names!.split(',').map((name) => `${name.trim()} from ${from}`),
  );
  return { imports: imports.toSorted(), code: source.replaceAll(namedImports, '').replaceAll(/\s|,(?=\s*[\]}])/g, '') };
}

test('the files and changes of the guide add up to the application in test/docs/guide', () => {
  // `nest add` writes this line.
  const written = new Map([['src/main.ts', 'app.enableShutdownHooks();\n']]);
  for (const block of guideBlocks) {
    const file = fileOf(block);
    if (file?.startsWith('src/')) written.set(file, applyBlock(block, written.get(file) ?? ''));
  }

  const compiled = readdirSync(join(root, 'test/docs/guide')).map((name) => {
    const source = read(`test/docs/guide/${name}`);
    const reexported = /^export .* from '(.*)'/.exec(source)?.[1];
    return [`src/${name}`, normalized(reexported ? read(`test/docs/guide/${reexported}.ts`) : source)] as const;
  });
  expect(new Map([...written].map(([file, source]) => [file, normalized(source)]))).toEqual(new Map(compiled));
});

test('the templates in the email guide match their message kinds', () => {
  const folder = 'test/docs/email';
  const templates = [...read('docs/email/templates.md').matchAll(/^```hbs (\S+)\n(.*?)^```$/gms)].map((match) =>
    match.slice(1),
  );
  expect(templates).toHaveLength(2);
  for (const [name, source] of templates) expect(read(join(folder, 'templates', name!))).toBe(source);
  expect(checkTemplateFolder(join(root, folder, 'templates'), messageKinds)).toEqual([]);
});
