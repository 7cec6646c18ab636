import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { DeliveriesModule, deliveryEvent, DeliveryHandler } from 'nest-deliveries';

// A worker for the schedules of `sync_due`. Its argument is the database's URL. After the message `crash`, it kills itself
// in the middle of a portion: when it has locked the schedules, and is recording their events.

const syncDue = deliveryEvent<{ key: string; at: string }>('sync_due');
let mustCrash = false;

function tenant({ key }: { key: string }): string {
  if (mustCrash) process.kill(process.pid, 'SIGKILL');
  return key;
}

class Syncs {
  @DeliveryHandler(syncDue, { name: 'sync', tenant })
  sync() {}
}

const options = { connection: process.argv[2]!, migrate: false, metrics: false, pollInterval: 200 } as const;

@Module({ imports: [DeliveriesModule.forRoot(options)], providers: [Syncs] })
class Worker {}

process.on('message', () => (mustCrash = true));
void NestFactory.createApplicationContext(Worker, { logger: ['error'] }).then(() => process.send!('started'));
