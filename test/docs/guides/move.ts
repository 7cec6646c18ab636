import { Logger } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { DeliveryRecorder } from 'nest-deliveries';
import { Client } from 'pg';
import { AppModule } from './app.module';
import { moveFromOutbox } from './move-from-outbox';

async function main(): Promise<void> {
  const app = await NestFactory.createApplicationContext(AppModule);
  const client = new Client({ connectionString: process.env.DATABASE_URL });
  await client.connect();
  await client.query('BEGIN');
  const moved = await moveFromOutbox(client, app.get(DeliveryRecorder));
  await client.query('COMMIT');
  Logger.log(`Moved ${moved} rows.`);
  await client.end();
  await app.close();
}

void main();
