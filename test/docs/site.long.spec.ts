import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { seriousFindings } from '../support/operators/axe';
import { describeInBrowser, TestBrowser } from '../support/operators/browser';
import { until } from '../support/until';

const root = resolve(__dirname, '../..');
const site = join(root, '.data/docs');
const screenshots = join(root, '.data/docs-screenshots');
const port = 24_173;

beforeAll(() => {
  const { status, stdout, stderr } = spawnSync('npm', ['run', 'docs:build'], { cwd: root, encoding: 'utf8' });
  if (status !== 0) throw new Error(stdout + stderr);
});

test('every link of the docs site leads to a page and a section that exist', () => {
  const files = (readdirSync(site, { recursive: true }) as string[]).filter((file) => file.endsWith('.html'));
  const pages = new Map(files.map((file) => [file, readFileSync(join(site, file), 'utf8')]));
  const broken = [...pages].flatMap(([file, html]) =>
    [...html.matchAll(/<a [^>]*?href="(?!https?:|mailto:)([^"#]*)(?:#([^"]*))?"/g)]
      .filter(([, to, anchor]) => {
        const path = to ? join(to.startsWith('/') ? '' : dirname(file), to).replace(/^\//, '') : file;
        const target = path === '' || path.endsWith('/') ? `${path}index.html` : path;
        if (!anchor) return !existsSync(join(site, target));
        return !pages.get(target)?.includes(`id="${decodeURIComponent(anchor)}"`);
      })
      .map(([, to, anchor]) => `${file}: ${to}#${anchor}`),
  );
  expect([...new Set(broken)]).toEqual([]);
});

test('the API reference is grouped by task', () => {
  const groups = readFileSync(join(root, '.data/site/api/nest-deliveries.md'), 'utf8').split(/^## /m);
  expect(groups.find((group) => group.includes('\n### DeliveryRecorder\n'))).toMatch(/^Recording\n/);
});

test('llms.txt lists every guide, as Markdown', () => {
  const listed = [...readFileSync(join(site, 'llms.txt'), 'utf8').matchAll(/\]\((\S+\.md)\)/g)].map(
    ([, file]) => file!,
  );
  expect(listed.length).toBeGreaterThan(20);
  expect(listed.filter((file) => !readFileSync(join(site, file), 'utf8').startsWith('# '))).toEqual([]);
});

describeInBrowser('the docs site in a browser', () => {
  let server: ChildProcess;
  let browser: TestBrowser;

  beforeAll(async () => {
    const vitepress = ['scripts/tool.mjs', 'vitepress'];
    server = spawn(process.execPath, [...vitepress, 'preview', 'docs', '--port', String(port)], { cwd: root });
    browser = await TestBrowser.launch();
    await until('the site is served', () =>
      fetch(`http://localhost:${port}/`).then(
        ({ ok }) => ok,
        () => false,
      ),
    );
  });

  afterAll(async () => {
    await browser?.close();
    server?.kill();
  });

  test.each([
    ['light', 1280],
    ['dark', 1280],
    ['light', 390],
    ['dark', 390],
  ] as const)('is accessible and fits the screen (%s, %i px)', async (colorScheme, width) => {
    const context = await browser.context({ colorScheme, viewport: { width, height: 844 } });
    const page = await browser.page(context);
    for (const path of [
      '',
      'guide/first-handler.html',
      'webhooks/customers.html',
      'reference/options.html',
      'reference/versions-and-speed.html',
      'api/email.html',
    ]) {
      await page.goto(`http://localhost:${port}/${path}`);
      await page.waitForLoadState('networkidle');
      const wide = await page.evaluate<number>('document.documentElement.scrollWidth - innerWidth');
      const name = `${path.replace(/\W/g, '-') || 'index'}-${width}-${colorScheme}.png`;
      await page.screenshot({ path: join(screenshots, name) });
      expect([path, wide, await seriousFindings(page)]).toEqual([path, 0, []]);
    }
    browser.requireContent();
    await context.close();
  });

  test('finds a page by a word in its text', async () => {
    const page = await browser.page(await browser.context());
    await page.goto(`http://localhost:${port}/`);
    await page.waitForLoadState('networkidle');
    await page.getByRole('button', { name: 'Search' }).click();
    await page.getByRole('searchbox').fill('orderingKey');
    await page.locator('.results a').first().click();
    await expect(page.waitForURL(/\/(guide|handlers|channels|reference|api)\//)).resolves.toBeUndefined();
  });
});
