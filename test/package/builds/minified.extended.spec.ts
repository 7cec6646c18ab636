import { transformFileSync } from '@swc/core';
import { build } from 'esbuild';
import { spawn } from 'node:child_process';
import { resolve } from 'node:path';
import { createTestDatabase } from '../../support/test-database';
import { endOf } from '../../support/ts-child';
import { packPackage } from '../consumer/support/tarball';

test('a minified bundle without ScheduleModule sends webhooks, and keeps tokens and the names of errors', async () => {
  const outfile = resolve('.data/builds/minified.cjs');
  const options = { ...require('../../../scripts/swc-options.cjs'), sourceMaps: false };
  // esbuild writes no decorator metadata, so it gets a compiled file.
  const { code: contents } = transformFileSync(resolve(__dirname, 'minified.child.ts'), options);
  await build({
    stdin: { contents, resolveDir: (await packPackage()).source },
    // The paths of our tsconfig.json would lead to the source instead of the package.
    tsconfigRaw: {},
    outfile,
    bundle: true,
    minify: true,
    platform: 'node',
    logLevel: 'silent',
    // Optional packages of Nest, and those that this application doesn't use.
    external: [
      '@nestjs/microservices',
      '@nestjs/websockets',
      '@nestjs/swagger',
      '@nestjs-modules/mailer',
      'class-*',
      'typeorm',
    ],
  });
  const database = await createTestDatabase();
  const env = { ...process.env, DATABASE_URL: database.url };
  const { stdout, stderr, code } = await endOf(spawn(process.execPath, [outfile], { env }));
  await database.drop();
  expect(code === 0 ? '' : stderr.slice(-2_000)).toBe('');
  expect(JSON.parse(stdout)).toEqual({
    isMinified: true,
    hasArrived: true,
    tokensAgree: true,
    renamed: [],
    nextHour: 6,
    errorName: 'TransactionRequiredError',
  });
});
