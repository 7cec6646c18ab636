// oxlint-disable-next-line import/no-unassigned-import -- it must run before Nest is loaded
import './instrument';
import { type INestApplication, RequestMethod } from '@nestjs/common';
import { MetadataScanner, ModulesContainer, NestFactory } from '@nestjs/core';
import { WebhookPortal } from 'nest-deliveries/webhook-portal';
import { type NeighbourName, setUps } from './set-ups';
import { shopModule } from './shop';

function listGetRoutes(app: INestApplication): string[] {
  const controllers = [...app.get(ModulesContainer).values()].flatMap((module) => [...module.controllers.values()]);
  return controllers.flatMap(({ metatype }) =>
    new MetadataScanner()
      .getAllMethodNames(metatype!.prototype)
      .map((name) => metatype!.prototype[name])
      .filter((route) => Reflect.getMetadata('method', route) === RequestMethod.GET)
      .map((route) =>
        `${Reflect.getMetadata('path', metatype!)}/${Reflect.getMetadata('path', route)}`.replace('//', ''),
      ),
  );
}

async function main(): Promise<void> {
  const isFastify = process.env.PLATFORM === 'fastify';
  const neighbours = process.env.NEIGHBOURS!.split(',').map((name) => setUps[name as NeighbourName](isFastify));
  const adapter = isFastify
    ? new (require('@nestjs/platform-fastify').FastifyAdapter)()
    : new (require('@nestjs/platform-express').ExpressAdapter)();
  const app = await NestFactory.create(shopModule(neighbours), adapter, { bufferLogs: true });
  for (const { configure } of neighbours) await configure?.(app);
  app.enableShutdownHooks();
  await app.listen(0, '127.0.0.1');

  const linkOf = (tenant: string): string => new URL(app.get(WebhookPortal).link({ tenant })).pathname;
  const portals = { ada: linkOf('ada'), bob: linkOf('bob') };
  process.send!({ url: await app.getUrl(), portals, getRoutes: listGetRoutes(app) });
}

void main();
