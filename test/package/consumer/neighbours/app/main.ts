// oxlint-disable-next-line import/no-unassigned-import -- it must run before Nest is loaded
import './instrument';
import { NestFactory } from '@nestjs/core';
import { WebhookPortal } from 'nest-deliveries/webhook-portal';
import { type NeighbourName, setUps } from './set-ups';
import { shopModule } from './shop';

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
  process.send!({ url: await app.getUrl(), portals: { ada: linkOf('ada'), bob: linkOf('bob') } });
}

void main();
