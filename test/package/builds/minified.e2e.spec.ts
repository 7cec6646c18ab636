import { transformFileSync } from '@swc/core';
import { build } from 'esbuild';
import { spawn } from 'node:child_process';
import { resolve } from 'node:path';
import { createTestDatabase } from '../../support/test-database';
import { endOf } from '../../support/ts-child';

test('a minified bundle without ScheduleModule sends webhooks, and keeps tokens and the names of errors', async () => {
  const outfile = resolve('.data/builds/minified.cjs');
  const options = { ...require('../../../scripts/swc-options.cjs'), sourceMaps: false };
  await build({
    entryPoints: [resolve(__dirname, 'minified.child.ts')],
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
    plugins: [
      {
        // esbuild writes no decorator metadata, so it gets compiled files, as it does from the package.
        name: 'compile',
        setup: (bundler) =>
          bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => ({ contents: transformFileSync(path, options).code })),
      },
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
}, 120_000);
