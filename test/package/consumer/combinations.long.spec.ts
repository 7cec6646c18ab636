// @starts-first
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import packageJson from '../../../package.json';
import { createTestDatabase } from '../../support/test-database';
import { patient } from '../../support/until';
import { packPackage, root, type Tarball } from './support/tarball';

const run = promisify(execFile);

let folder: string;
let tarball: Tarball;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-combinations-'));
  tarball = await packPackage();
});

afterAll(() => rmSync(folder, { recursive: true, force: true }));

const tool = (...args: string[]) => run(process.execPath, [join(root, 'scripts/tool.mjs'), ...args]);
const bin = (name: string): string => join(root, 'node_modules/.bin', name);

test('publint and "Are the types wrong?" find no problems in the package', async () => {
  expect((await tool('publint', '--strict', tarball.path)).stdout).toContain('All good!');
  expect((await tool('attw', tarball.path)).stdout).toContain('No problems found');
});

/** An application that records an event and delivers it. */
const program = (typeorm: boolean): string => `
import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import { DeliveriesModule, DeliveryChannel, DeliveryRecorder, succeeded } from 'nest-deliveries';
${typeorm ? "import { TypeOrmModule } from '@nestjs/typeorm';" : ''}

class LetterChannel {
  deliveries({ payload }) {
    return [{ destination: 'a letterbox', payload }];
  }
  send({ payload }) {
    console.log('delivered ' + payload.text);
    void app.close();
    return Promise.resolve(succeeded());
  }
}
DeliveryChannel({ name: 'letters', maxAge: '1d' })(LetterChannel);

const url = process.env.DATABASE_URL;
class AppModule {}
Module({
  imports: [
    ScheduleModule.forRoot(),
    ${typeorm ? "TypeOrmModule.forRoot({ type: 'postgres', url }), DeliveriesModule.forRoot()" : 'DeliveriesModule.forRoot({ connection: url })'},
  ],
  providers: [LetterChannel],
})(AppModule);

let app;
void NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn'] }).then((context) => {
  app = context;
  const recorder = app.get(DeliveryRecorder);
  return recorder.transaction((tx) => recorder.record(tx, { type: 'written', payload: { text: 'hello' } }));
});
`;

const asCommonJs = (source: string): string =>
  source
    .replaceAll(/^import (\{.*\}) from ('.*');$/gm, 'const $1 = require($2);')
    .replace(/^import ('.*');$/m, 'require($1);');

const combinations = ['11', '12'].flatMap((nest) => [undefined, '0.3', '1'].map((typeorm) => ({ nest, typeorm })));

test.each(combinations)(
  'installs without warnings and delivers with NestJS $nest and TypeORM $typeorm, in CommonJS and ES modules',
  async ({ nest, typeorm }) => {
    const cwd = join(folder, `nest-${nest}-typeorm-${typeorm}`);
    mkdirSync(cwd);
    const dependencies = {
      '@nestjs/common': nest,
      '@nestjs/core': nest,
      '@nestjs/schedule': nest === '11' ? '6' : nest,
      ...(typeorm ? { '@nestjs/typeorm': nest, typeorm } : {}),
      'nest-deliveries': `file:${tarball.path}`,
      pg: '8',
      'reflect-metadata': '0.2',
      rxjs: '7',
    };
    // Only the checks of types need these.
    const devDependencies = { '@types/node': packageJson.devDependencies['@types/node'] };
    writeFileSync(join(cwd, 'package.json'), JSON.stringify({ private: true, dependencies, devDependencies }));
    const install = ['install', '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund'];
    const { stdout, stderr } = await run('npm', install, { cwd });
    expect(stdout + stderr).not.toMatch(/nest-deliveries|ERESOLVE|peer dep/);

    const source = program(typeorm !== undefined);
    writeFileSync(join(cwd, 'main.mjs'), source);
    writeFileSync(join(cwd, 'main.cjs'), asCommonJs(source));
    for (const file of ['main.cjs', 'main.mjs']) {
      const database = await createTestDatabase({ empty: true });
      const env = { PATH: process.env.PATH, DATABASE_URL: database.url };
      const output = await run(process.execPath, [file], { cwd, env, timeout: patient(60_000) });
      expect([file, output]).toEqual([file, { stdout: 'delivered hello\n', stderr: '' }]);
      await database.drop();
    }

    const names = Object.keys(packageJson.exports).filter((door) => !door.endsWith('.json'));
    const imports = names.map((door, index) => `export * as door${index} from '${join('nest-deliveries', door)}';\n`);
    writeFileSync(join(cwd, 'types.mts'), imports.join(''));
    const options = ['--noEmit', '--strict', '--skipLibCheck', 'false', '--module', 'nodenext', '--target', 'es2021'];
    // Other packages have their own errors.
    const errors = await run(bin('tsc'), [...options, 'types.mts'], { cwd }).then(
      () => '',
      (error: { stdout: string }) => error.stdout,
    );
    expect(errors.split('\n').filter((line) => line.includes('nest-deliveries'))).toEqual([]);
  },
);
