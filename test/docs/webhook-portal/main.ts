import { NestFactory } from '@nestjs/core';
import { AppModule } from './app.module';

async function main(): Promise<void> {
  const app = await NestFactory.create(AppModule);
  // On SIGTERM, finish the deliveries in flight, then exit with code 0.
  app.enableShutdownHooks(undefined, { useProcessExit: true });
  await app.listen(3000);
}

void main();
