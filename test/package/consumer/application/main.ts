import 'reflect-metadata';
import type { LoggerService } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { AccountsService } from '../../../docs/quick-start/accounts.service';
import { AppModule } from './app.module';

/** Simulates an application with its own logger. */
const write = (message: unknown): void => void process.stdout.write(`own logger: ${String(message)}\n`);
const ownLogger: LoggerService = { debug: write, log: write, warn: write, error: write };

async function main(): Promise<void> {
  const app = await NestFactory.create(AppModule);
  // Doesn't use Nest's shutdown hooks, which end the process themselves. Here it exits only if nothing keeps it running.
  process.once('SIGTERM', () => void app.close());
  process.once('message', () => {
    app.useLogger(ownLogger);
    void app.get(AccountsService).create('grace');
  });
  await app.listen(0, '127.0.0.1');
  await app.get(AccountsService).create('ada');
  process.send?.({ url: await app.getUrl() });
}

void main();
