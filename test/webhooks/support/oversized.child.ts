import 'reflect-metadata';
import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import { type ChannelHandler, DeliveriesModule, DeliveryChannel, DeliveryRecorder, succeeded } from 'nest-deliveries';
import {
  eventType,
  WebhookConfig,
  WebhookDestination,
  WebhookKeyring,
  WebhookOutboxes,
  Webhooks,
  WebhookSigningKey,
  WebhooksModule,
} from 'nest-deliveries/webhooks';
import { Client } from 'pg';

/** What happened to one input. */
export interface Refusal {
  readonly input: string;
  /** A part of the message that names the limit. */
  readonly limit: string;
  readonly code: string | undefined;
  readonly message: string;
}

const isLongRun = process.argv[3] === 'long';
const [kib, mib] = [1_024, 1_024 * 1_024];
const text = (length: number): string => 'x'.repeat(length);
const list = <T>(length: number, each: (index: number) => T): T[] => Array.from({ length }, (_, index) => each(index));
const entries = (length: number): object => Object.fromEntries(list(length, (index) => [`x-${index}`, 'a']));
const nested = (levels: number): unknown => list(levels, () => 0).reduce<unknown>((inner) => [inner], 1);

/** Ends the work with an error that has no code. */
const tripwire = {
  toJSON(): never {
    throw new Error('The end of the input was read.');
  },
};

/** JSON of about `size` bytes, in several shapes. Those with parts end in the tripwire. */
const shapes: Record<string, (size: number) => unknown> = {
  text,
  'a key': (size) => ({ [`€${text(size)}`]: tripwire }),
  'a Buffer': (size) => [Buffer.alloc(size / 2), tripwire],
  numbers: (size) =>
    Object.assign(
      list<unknown>(size / 2, () => 1),
      { [size / 2 - 1]: tripwire },
    ),
  lines: (size) => [...list(size / 64, (index) => ({ index, text: text(40) })), tripwire],
  properties: (size) => ({ ...entries(size / 16), last: tripwire }),
  'shared parts': () => [list(60, () => 0).reduce<unknown>((inner) => [inner, inner], 1), tripwire],
};

/** CI passes these only to the smaller limits. */
const slowShapes = ['a Buffer', 'numbers', 'lines', 'properties'];

@Injectable()
@DeliveryChannel({ name: 'letters', maxAge: '1d' })
class Letters implements ChannelHandler {
  deliveries = () => [];
  send = async () => succeeded();
}

/** Passes ten times each limit, in one transaction, and prints the errors. */
async function main(url: string): Promise<void> {
  const eventTypes = { sale: eventType<unknown>({ description: 'A sale', example: {} }) };
  const keyring = WebhookKeyring.from(`one:${Buffer.from(text(31) + 'y').toString('base64')}`);
  @Module({
    imports: [
      ScheduleModule.forRoot(),
      DeliveriesModule.forRoot({ connection: url, migrate: false, workers: 0 }),
      WebhooksModule.forRoot({ keyring, eventTypes }),
    ],
    providers: [Letters],
  })
  class ChildModule {}

  const app = await NestFactory.createApplicationContext(ChildModule, { logger: ['error'] });
  const [webhooks, recorder] = [app.get(Webhooks), app.get(DeliveryRecorder)];
  const config = new WebhookConfig({
    namespace: 'partner',
    destination: WebhookDestination.loopbackTest('http://127.0.0.1:9/'),
    quota: 10,
  });
  const outbox = await app.get(WebhookOutboxes).open(config, new WebhookSigningKey('key', ''), { workers: 0 });
  const tx = new Client(url);
  await tx.connect();
  await tx.query('BEGIN');

  const refusals: Refusal[] = [];
  async function pass(input: string, limit: string, call: () => Promise<unknown>): Promise<void> {
    const { code, message } = await (async () => call())().then(
      () => ({ code: undefined, message: 'accepted' }),
      (error: { code?: string; message: string }) => error,
    );
    refusals.push({ input, limit, code, message });
  }
  const sale = { tenant: 'shop', type: 'sale', data: {} };
  const publish = (given: object) =>
    webhooks.publish(tx, (Array.isArray(given) ? given : { ...sale, ...given }) as never);
  const record = (more: object) => recorder.record(tx, { type: 'sale', ...more });
  const enqueue = (more: object) => recorder.enqueue(tx, Letters, { destination: 'a', payload: {}, ...more });
  const create = (more: object) => webhooks.of('shop').create({ url: 'https://shop.example/', ...more });

  for (const [shape, of] of Object.entries(shapes)) {
    if (isLongRun || !slowShapes.includes(shape)) {
      await pass(`data: ${shape}`, '1048576 bytes', () => publish({ data: of(10 * mib) }));
    }
    await pass(`event: ${shape}`, '262144 bytes', () => record({ payload: of(2_560 * kib) }));
    await pass(`payload: ${shape}`, '262144 bytes', () => enqueue({ payload: of(2_560 * kib) }));
    await pass(`recipient: ${shape}`, '2048 bytes', () => enqueue({ recipient: of(20 * kib) }));
  }
  await pass('nested data', '200 levels', () => publish({ data: nested(2_000) }));
  await pass('nested event', '200 levels', () => record({ payload: nested(2_000) }));
  await pass('nested payload', '200 levels', () => enqueue({ payload: nested(2_000) }));
  await pass('body', '1048576 bytes', () => publish({ body: Buffer.alloc(10 * mib, '[') }));
  await pass('messages', '10000 messages', () => publish(list(100_000, () => ({ ...sale, data: tripwire }))));
  const large = { ...sale, data: text(mib - 100) };
  await pass('bodies', '33554432 bytes', () => publish([...list(320, () => large), { ...sale, data: tripwire }]));

  const texts = [
    [publish, { tenant: 128, key: 255, subject: 255 }],
    [record, { type: 200, actor: 200 }],
    [enqueue, { destination: 500, orderingKey: 255, dedupeKey: 255, dedupeDigest: 128, lane: 255, tenant: 255 }],
    [create, { description: 200 }],
  ] as const;
  for (const [call, limits] of texts) {
    for (const [name, most] of Object.entries(limits)) {
      await pass(`${call.name}: ${name}`, ` ${most} `, () => call({ [name]: text(10 * most) }));
    }
  }
  await pass('url', '2048 characters', () => create({ url: `https://shop.example/${text(20_480)}` }));
  await pass('event types', '100 entries', () => create({ eventTypes: list(1_000, () => 'sale') }));
  await pass('secret', '75 bytes', () => create({ secret: `whsec_${text(1_000)}` }));
  for (const [name, size] of [
    ['metadata', 2],
    ['headers', 4],
  ] as const) {
    await pass(`number of ${name}`, '20 texts', () => create({ [name]: entries(200) }));
    await pass(`size of ${name}`, `${size} KiB`, () => create({ [name]: { a: text(10 * size * kib) } }));
  }
  const json = Buffer.from('{}');
  await pass('outbox: body', '65536', () => outbox.enqueue(tx, 'key', 'sale', Buffer.alloc(640 * kib, '[')));
  await pass('outbox: key', '255', () => outbox.enqueue(tx, text(2_550), 'sale', json));
  await pass('outbox: kind', '128', () => outbox.enqueue(tx, 'key', text(1_280), json));

  // The largest list fits into the same heap.
  await create({});
  const published = (await publish(list(32, () => large))) as unknown as { id?: string }[];
  const { command } = await tx.query('COMMIT');
  await Promise.all([tx.end(), app.close()]);
  process.stdout.write(JSON.stringify({ refusals, command, stored: published.filter(({ id }) => id).length }));
}

void main(process.argv[2]!);
