import type { INestApplication, NestApplicationOptions } from '@nestjs/common';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import type { TestingModule } from '@nestjs/testing';

/** An HTTP adapter of NestJS, by the end of its package's name. */
export type Platform = 'express' | 'fastify' | 'node';

/** The adapters to test. `TEST_PEERS` names an older NestJS, for which `@nestjs/platform-node` doesn't exist. */
export const platforms: readonly Platform[] = process.env.TEST_PEERS
  ? ['express', 'fastify']
  : ['express', 'fastify', 'node'];

/** Creates the HTTP application of a compiled module. */
export function createHttpApp(
  module: TestingModule,
  platform: Platform = 'express',
  options: NestApplicationOptions = {},
): INestApplication {
  if (platform === 'express') return module.createNestApplication(options);
  const Adapter = platform === 'fastify' ? FastifyAdapter : require('@nestjs/platform-node').NodeAdapter;
  return module.createNestApplication(new Adapter(), options);
}
