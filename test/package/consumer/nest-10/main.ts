import { NestFactory } from '@nestjs/core';
import { AppModule } from './app.module';

async function bootstrap(): Promise<void> {
  const { ExpressAdapter, FastifyAdapter } = require(`@nestjs/platform-${process.env.PLATFORM}`);
  const app = await NestFactory.create(AppModule, new (ExpressAdapter ?? FastifyAdapter)(), { logger: ['error'] });
  await app.listen(0, '127.0.0.1');
  process.send?.(await app.getUrl());
}

void bootstrap();
