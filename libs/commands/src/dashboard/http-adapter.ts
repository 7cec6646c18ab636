import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { AbstractHttpAdapter } from '@nestjs/core';
import { continueWithoutPackage, findLoadedVersion } from '../../../options/src';

/** The packages of Nest's HTTP adapters, each with the name of its class. */
const adapterClassNames = {
  '@nestjs/platform-express': 'ExpressAdapter',
  '@nestjs/platform-fastify': 'FastifyAdapter',
  '@nestjs/platform-node': 'NodeAdapter',
} as const;

type AdapterPackage = Readonly<Record<string, new () => AbstractHttpAdapter>>;

/**
 * Creates the HTTP adapter that the project has installed. The adapters are not peers of this package, so strict
 * package managers only let the project's own folder load them.
 *
 * @throws Error that names the package to install
 */
export function createHttpAdapter(): AbstractHttpAdapter {
  for (const load of [__filename, join(process.cwd(), 'package.json')].map((file) => createRequire(file))) {
    for (const [name, className] of Object.entries(adapterClassNames)) {
      try {
        const Adapter = (load(name) as AdapterPackage)[className]!;
        return new Adapter();
      } catch (error) {
        continueWithoutPackage(name, error);
      }
    }
  }
  // The newest adapter may not fit the project's NestJS.
  const major = findLoadedVersion('@nestjs/core')?.split('.')[0] ?? 'latest';
  throw new Error(`The dashboard needs an HTTP adapter: run "npm install @nestjs/platform-express@${major}".`);
}
