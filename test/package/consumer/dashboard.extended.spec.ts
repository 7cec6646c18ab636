import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { transformSync } from '@swc/core';
import packageJson from '../../../package.json';
import { seriousFindings } from '../../support/operators/axe';
import { describeInBrowser, TestBrowser } from '../../support/operators/browser';
import { dashboardOf } from '../../commands/dashboard-process';
import { useApp } from '../../support/fixture';
import { longTest } from '../../support/long-run';
import { installPackages } from './support/make-application';
import { packPackage } from './support/tarball';

const adapters = ['@nestjs/platform-express', '@nestjs/platform-fastify', '@nestjs/platform-node'] as const;

describeInBrowser('the command dashboard in a new application without admin', () => {
  const fixture = useApp({ empty: true });

  /** Installs the package beside this adapter, with a database in `.env`. Returns the application's folder. */
  async function install(adapter: (typeof adapters)[number]): Promise<string> {
    const folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-dashboard-'));
    fixture.onCleanup(() => rmSync(folder, { recursive: true, force: true }));
    const names = ['@nestjs/common', '@nestjs/core', 'pg', 'reflect-metadata', 'rxjs', adapter] as const;
    const versions = Object.fromEntries(names.map((name) => [name, packageJson.devDependencies[name]]));
    await installPackages(folder, (await packPackage()).path, {
      name: 'worker',
      modules: 'commonjs',
      versions,
      locked: true,
    });
    writeFileSync(join(folder, '.env'), `DATABASE_URL=${fixture.database.url}\n`);
    return folder;
  }

  async function startWorker(cwd: string): Promise<void> {
    const { code } = transformSync(readFileSync(join(__dirname, 'worker/main.ts'), 'utf8'), {
      swcrc: false,
      module: { type: 'commonjs' },
      jsc: {
        parser: { syntax: 'typescript', decorators: true },
        transform: { legacyDecorator: true },
        target: 'es2022',
      },
    });
    writeFileSync(join(cwd, 'main.js'), code);
    const env = { DATABASE_URL: fixture.database.url };
    const worker = spawn(process.execPath, ['main.js'], { cwd, env, stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
    fixture.onCleanup(() => worker.kill('SIGKILL'));
    const [first] = await Promise.race([once(worker, 'message'), once(worker, 'exit')]);
    expect(first).toBe('recorded');
  }

  // In CI, package.e2e.spec.ts starts the installed command, and test/commands uses its pages.
  longTest.each(adapters)(
    'finds a story and retries its failure on %s',
    async (adapter) => {
      const cwd = await install(adapter);
      expect(adapters.filter((name) => existsSync(join(cwd, 'node_modules', name)))).toEqual([adapter]);
      await startWorker(cwd);
      await fixture.reach(1, 'failed');
      const bin = join(cwd, 'node_modules/.bin/nest-deliveries');
      const shell = { cwd, env: { PATH: process.env.PATH } };
      const dashboard = fixture.keep(
        await dashboardOf(spawn(bin, ['dashboard', '--port', '0', '--actor', 'ada'], shell)),
      );
      const browser = fixture.keep(await TestBrowser.launch());
      const page = await browser.page(await browser.context());

      await page.goto(dashboard.link);
      expect(page.url()).toBe(new URL('/nest-deliveries/now', dashboard.link).href);
      expect(await page.locator('h1').innerText()).toContain('crm');
      expect(await page.getByRole('banner').innerText()).toContain(`${fixture.database.name} on `);
      expect(await page.evaluate('document.cookie')).not.toContain(new URL(dashboard.link).searchParams.get('token'));
      expect(await seriousFindings(page)).toEqual([]);
      expect((await fetch(page.url())).status).toBe(403);

      await page.getByRole('searchbox').fill('ord_123');
      await page.keyboard.press('Enter');
      await page.getByRole('heading', { name: 'The story of “ord_123”' }).waitFor();
      await page.locator('.story a[href*="messages/"]').first().click();
      await page.getByRole('button', { name: 'Retry now' }).click();
      await fixture.reach(1, 'succeeded');
      await page.getByRole('link', { name: 'Log', exact: true }).click();
      await page.getByRole('heading', { name: 'Log', level: 1 }).waitFor();
      expect(await page.getByRole('main').innerText()).toMatch(/Retried a delivery[^]*\bada\b/);
      browser.requireContent();
      expect(await dashboard.close()).toMatchObject({ code: 0, stderr: '' });

      const taken = fixture.keep(createServer().listen(0, '127.0.0.1'));
      await once(taken, 'listening');
      const args = ['dashboard', '--port', String((taken.address() as AddressInfo).port)];
      const refusal = (): string => spawnSync(bin, args, { ...shell, encoding: 'utf8' }).stderr;
      expect(refusal()).toMatch(/^nest-deliveries: Port \d+ is already in use.*\n$/);
      rmSync(join(cwd, 'node_modules', adapter), { recursive: true });
      expect(refusal()).toBe(
        'nest-deliveries: The dashboard needs an HTTP adapter: run "npm install @nestjs/platform-express@12".\n',
      );
    },
    600_000,
  );
});
