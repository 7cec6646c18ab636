// Collects the pages of the docs site in .data/site: docs/, changelog and security policy, the API reference that `npm
// run docs:api` wrote, and llms.txt with the pages as Markdown. VitePress then builds the site from them.
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, posix, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const site = join(root, '.data/site');
const { name, description, exports, repository } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const repositoryUrl = repository?.url?.replace(/^git\+|\.git$/g, '');

rmSync(site, { recursive: true, force: true });
mkdirSync(join(site, 'public'), { recursive: true });

/** Pages outside `docs/` that are part of the site. */
const others = {
  'CHANGELOG.md': 'changelog.md',
  'SECURITY.md': 'security.md',
  'test/bench/benchmarks.md': 'test/bench/benchmarks.md',
};

/** Links to other files of the repository lead there, or become plain text as long as package.json has no repository. */
const withLinks = (text, file) =>
  text.replaceAll(/(?<!!)\[([^\]]+)\]\((?!https?:|mailto:|#)([^)#\s]+)(#[^)\s]*)?\)/g, (_, label, to, anchor = '') => {
    const path = relative(root, resolve(root, dirname(file), to));
    if (path in others) return `[${label}](/${others[path]}${anchor})`;
    if (path.startsWith('docs/')) return `[${label}](/${path.slice(5).replace(/README\.md$/, 'index.md')}${anchor})`;
    return repositoryUrl ? `[${label}](${repositoryUrl}/blob/main/${path}${anchor})` : label;
  });

const docs = readdirSync(join(root, 'docs'), { recursive: true }).filter((file) => !file.startsWith('.vitepress'));
const pages = [
  ...docs
    .filter((file) => file.endsWith('.md'))
    .map((file) => [`docs/${file}`, file.replace(/README\.md$/, 'index.md')]),
  ...Object.entries(others),
].map(([file, page]) => ({ page, text: withLinks(readFileSync(join(root, file), 'utf8'), file) }));
for (const { page, text } of pages) {
  // The second copy is for readers of llms.txt.
  for (const path of [join(site, page), join(site, 'public', page)]) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }
}
for (const file of docs.filter((path) => /\.(png|svg|json|yml)$/.test(path))) {
  cpSync(join(root, 'docs', file), join(site, file));
  cpSync(join(root, 'docs', file), join(site, 'public', file));
}

// TypeDoc names modules after their folders. Here they have the names that are imported.
const reference = join(root, '.data/api');
const modules = Object.entries(exports)
  .filter(([door]) => !door.endsWith('.json'))
  .map(([door, { types }]) => ({
    file: types.replace('./build/', '').replace('/index.d.ts', '.md'),
    title: posix.join(name, door),
    page: `${door.slice(2) || name}.md`,
  }));
for (const { file, title, page } of modules) {
  if (!existsSync(join(reference, file))) throw new Error(`${file} is missing. Run npm run docs:api first.`);
  const text = readFileSync(join(reference, file), 'utf8')
    .replace(/^# .*/, `# ${title}`)
    .replaceAll(/\]\(([^)#:]+\.md)/g, (_, to) => {
      const target = modules.find((module) => module.file === posix.join(dirname(file), to));
      // Comments may also link to the guides, as `../folder/page.md`.
      return `](${target?.page ?? to}`;
    });
  mkdirSync(join(site, 'api'), { recursive: true });
  writeFileSync(join(site, 'api', page), text);
}

// See https://llmstxt.org.
const contents = withLinks(readFileSync(join(root, 'docs/README.md'), 'utf8'), 'docs/README.md')
  .replaceAll('](/', '](')
  .split(/^(?=## )/m)
  .slice(1)
  .join('');
writeFileSync(join(site, 'public/llms.txt'), `# ${name}\n\n> ${description}\n\n${contents}`);
writeFileSync(join(site, 'public/llms-full.txt'), pages.map(({ text }) => text).join('\n\n'));
