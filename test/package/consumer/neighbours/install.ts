import { execFile } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import ts from 'typescript';
import packageJson from '../../../../package.json';

type Versions = Readonly<Record<string, string>>;

const { devDependencies } = packageJson;

const nestOf = (version: string, terminus: string): Versions => ({
  '@nestjs/common': version,
  '@nestjs/core': version,
  '@nestjs/platform-express': version,
  '@nestjs/platform-fastify': version,
  '@nestjs/terminus': terminus,
});

/** The newest versions that run on the oldest supported Node. */
const neighbourVersions: Versions = {
  '@apollo/server': '5.5.4',
  '@as-integrations/express5': '1.1.2',
  '@as-integrations/fastify': '3.1.0',
  '@fastify/compress': '9.2.1',
  '@fastify/helmet': '13.2.0',
  '@fastify/static': '10.1.12',
  '@nestjs/apollo': '14.2.2',
  '@nestjs/cache-manager': '12.0.5',
  '@nestjs/graphql': '14.2.2',
  '@nestjs/passport': '12.0.2',
  '@nestjs/serve-static': '12.1.1',
  '@nestjs/throttler': '6.8.0',
  '@sentry/nestjs': '11.21.0',
  'cache-manager': '7.2.9',
  'class-transformer': '0.5.1',
  'class-validator': '0.15.1',
  compression: '1.8.2',
  'cookie-parser': '1.4.7',
  'csrf-csrf': '4.1.0',
  'express-session': '1.19.0',
  graphql: '16.16.0',
  helmet: '8.3.1',
  keyv: '5.6.0',
  'nest-winston': '2.0.0',
  'nestjs-cls': '6.3.0',
  'nestjs-i18n': '10.6.1',
  'nestjs-pino': '4.6.1',
  'nestjs-zod': '5.5.0',
  passport: '0.7.0',
  'passport-jwt': '4.0.2',
  'pino-http': '11.0.0',
  winston: '3.19.0',
  zod: '4.6.7',
};

const cacheOnNest11 = (version: string): Versions => ({
  ...nestOf('11', '11'),
  '@nestjs/cache-manager': version,
  'cache-manager': '6.4.3',
  keyv: '5.6.0',
});

/** The applications to install, by their version of `@nestjs/cache-manager`. The last one has all neighbours. */
export const installations = {
  '2.3': { ...nestOf('10', '10'), '@nestjs/cache-manager': '2.3.0', 'cache-manager': '5.7.6' },
  '3.0': cacheOnNest11('3.0.1'),
  '3.1': cacheOnNest11('3.1.0'),
  '12': {
    ...nestOf(devDependencies['@nestjs/core'], devDependencies['@nestjs/terminus']),
    '@nestjs/platform-fastify': devDependencies['@nestjs/platform-fastify'],
    ...neighbourVersions,
  },
} satisfies Record<string, Versions>;

export type Installation = keyof typeof installations;

/** The peer ranges of these packages end before NestJS 12. */
const laggingPackages = ['nestjs-cls', 'nestjs-pino', 'nestjs-zod'];

const compilerOptions = {
  module: ts.ModuleKind.CommonJS,
  target: ts.ScriptTarget.ES2022,
  experimentalDecorators: true,
  emitDecoratorMetadata: true,
};

/** Copies the application into a new folder, compiles it, and installs the tarball with these packages. */
export async function installShop(folder: string, tarball: string, versions: Versions): Promise<void> {
  cpSync(join(__dirname, 'app'), folder, { recursive: true });
  for (const name of readdirSync(folder).filter((each) => each.endsWith('.ts'))) {
    const { outputText } = ts.transpileModule(readFileSync(join(folder, name), 'utf8'), { compilerOptions });
    writeFileSync(join(folder, name.replace(/ts$/, 'js')), outputText);
  }

  const dependencies = { ...versions, 'nest-deliveries': `file:${tarball}`, 'reflect-metadata': '0.2.2' };
  const ownNest = { '@nestjs/common': '$@nestjs/common', '@nestjs/core': '$@nestjs/core' };
  const overrides = {
    ...Object.fromEntries(laggingPackages.map((name) => [name, ownNest])),
    'file-type': packageJson.overrides['file-type'],
  };
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ private: true, dependencies, overrides }));
  const flags = ['--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund'];
  await promisify(execFile)('npm', ['install', ...flags], { cwd: folder });
}
