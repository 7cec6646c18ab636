import 'reflect-metadata';
import { NestFactory } from '@nestjs/core';
import { AppModule } from './app.module.js';

async function main(): Promise<void> {
  const app = await NestFactory.create(AppModule);
  app.enableShutdownHooks(undefined, { useProcessExit: true });
  // In a container, set HOST to 0.0.0.0, and change the password in .env first.
  await app.listen(process.env.PORT ?? 3000, process.env.HOST || '127.0.0.1');
}

void main();
