import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesModule, DeliveryCleaner } from 'nest-deliveries';
import { eventType, WebhookKeyring, Webhooks, WebhooksModule } from 'nest-deliveries/webhooks';
import { Client } from 'pg';
import type { Command, Task } from './publisher-process';

/** An application with default settings that runs the parent's commands. */
async function main({ url, keys, ca, deliveries }: Task): Promise<void> {
  const eventTypes = { sale: eventType<unknown>({ description: 'A sale', example: {} }) };
  @Module({
    imports: [
      TypeOrmModule.forRoot({ type: 'postgres', url, retryAttempts: 0 }),
      ScheduleModule.forRoot(),
      DeliveriesModule.forRoot({ cleanUpInterval: false, ...deliveries }),
      WebhooksModule.forRoot({ keyring: WebhookKeyring.from(keys), eventTypes, http: { testMode: { ca } } }),
    ],
  })
  class ChildModule {}

  const app = await NestFactory.createApplicationContext(ChildModule, { logger: ['error'] });
  const webhooks = app.get<Webhooks<typeof eventTypes>>(Webhooks);
  const client = new Client(url);
  await client.connect();

  async function run(command: Command): Promise<unknown> {
    if (command.do === 'create') return webhooks.of(command.tenant).create({ url: command.url });
    if (command.do === 'clean up') return app.get(DeliveryCleaner).runOnce();
    const { tenant, key, commitsEarly } = command;
    await client.query('BEGIN');
    const call = webhooks.publish(client, { tenant, type: 'sale', data: {}, key }).catch(({ code }) => ({ code }));
    // The COMMIT then follows the second statement of `publish`.
    if (commitsEarly) await client.query('SELECT 1');
    else await call;
    await client.query('COMMIT');
    return call;
  }

  process.on('message', (command: Command) => void run(command).then((result) => process.send!({ result })));
  process.send!({});
}

void main(JSON.parse(process.env['TASK']!) as Task);
