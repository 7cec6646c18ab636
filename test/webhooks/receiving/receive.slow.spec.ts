import { Controller, HttpCode, Inject, Module, Post, type INestApplication, type Type } from '@nestjs/common';
import type { NestExpressApplication } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import type { TestingModule } from '@nestjs/testing';
import {
  Received,
  signStandard,
  StandardPrivateKey,
  StandardPublicKey,
  StandardSecret,
  VerifyWebhook,
  WebhookReceipts,
  WebhookSigningKey,
  WebhooksModule,
  WebhookVerifier,
  type ReceivedMessage,
} from 'nest-deliveries/webhooks';
import { randomBytes } from 'node:crypto';
import { request } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { DataSource } from 'typeorm';
import { useApp } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { compileDeliveriesApp } from '../../support/deliveries-app';
import { newSigningKey } from '../../support/webhooks/webhooks-app';
import { createHttpApp, platforms } from '../../support/http-platforms';

const key = newSigningKey('partner-1');
const secret = new StandardSecret(`whsec_${randomBytes(32).toString('base64')}`);
const privateKey = new StandardPrivateKey(`whsk_${randomBytes(32).toString('base64')}`);
const limit = 200;

const handled: ReceivedMessage[] = [];
let beforeCommit: () => Promise<void> = () => Promise.resolve();

@Controller('hooks')
class HooksController {
  constructor(
    @Inject(DataSource) private readonly dataSource: DataSource,
    private readonly receipts: WebhookReceipts,
  ) {}

  @Post('partner')
  @HttpCode(200)
  @VerifyWebhook('partner')
  take(@Received() message: ReceivedMessage): Promise<string> {
    return this.dataSource.transaction(async (tx) => {
      if (!(await this.receipts.isFirst(tx, message))) return 'duplicate';
      handled.push(message);
      await beforeCommit();
      return 'handled';
    });
  }
}

@Module({ controllers: [HooksController] })
class HooksModule {}

const { database } = useApp({ database: 'shared' });

const compile = (controllers: Type[] = []): Promise<TestingModule> => {
  const webhooks = WebhooksModule.forRoot({
    receive: { partner: { rullst: [key], standard: [secret, new StandardPublicKey(privateKey.publicKey)], limit } },
  });
  return compileDeliveriesApp(database.url, [], { run: [], imports: [webhooks, HooksModule], controllers });
};

const body = Buffer.from('{ "order": 42 }');
const id = `msg_${'ab'.repeat(16)}`;
const now = (): number => Math.floor(Date.now() / 1_000);

const signed = (content: Buffer = body, messageId = id): Record<string, string> => ({
  'content-type': 'application/json',
  ...key.sign({ id: messageId, kind: 'order.paid', timestamp: now(), body: content }),
});

describe.each(platforms)('large webhooks with rawBody and raised parser limits, on %s', (adapter) => {
  const mib = 1_024 * 1_024;

  /** @returns the responses to bodies of these sizes */
  async function receive(sender: { limit?: number }, bodyLimit: number, sizes: readonly number[]) {
    const webhooks = WebhooksModule.forRoot({ receive: { partner: { standard: [secret], ...sender } } });
    const module = await compileDeliveriesApp(database.url, [], { run: [], imports: [webhooks, HooksModule] });
    const options = { rawBody: true, logger: false } as const;
    const app =
      adapter !== 'fastify'
        ? (createHttpApp(module, adapter, options) as NestExpressApplication).useBodyParser('json', {
            limit: bodyLimit,
          })
        : module.createNestApplication(new FastifyAdapter(bodyLimit === mib ? {} : { bodyLimit }), options);
    await app.listen(0, '127.0.0.1');
    const responses = [];
    try {
      for (const size of sizes) {
        const large = Buffer.from(`["${'x'.repeat(size - 4)}"]`);
        const signature = signStandard([secret], { id: randomBytes(8).toString('hex'), timestamp: now(), body: large });
        const headers = { 'content-type': 'application/json', ...signature };
        const response = await fetch(`${await app.getUrl()}/hooks/partner`, { method: 'POST', headers, body: large });
        responses.push(`${response.status} ${await response.text()}`);
      }
    } finally {
      // The rest of a refused body may still be arriving, and Fastify would then keep the connection for 72 s.
      app.getHttpServer().closeAllConnections();
      await app.close();
      handled.length = 0;
    }
    return responses;
  }

  it('accepts up to 1 MiB by default', async () => {
    expect(await receive({}, mib, [90_000, 150_000, mib, mib + 1])).toEqual([
      ...Array(3).fill('200 handled'),
      expect.stringMatching(/^413 .*at most 1048576 bytes/),
    ]);
  });

  it('accepts up to a higher limit, and names it when a body is larger', async () => {
    expect(await receive({ limit: 2 * mib }, 3 * mib, [2 * mib, 2 * mib + 1])).toEqual([
      '200 handled',
      expect.stringMatching(/^413 .*WEBHOOK_TOO_LARGE.*at most 2097152 bytes/),
    ]);
  });
});

describe.each(platforms)('a route behind @VerifyWebhook, on %s', (adapter) => {
  let app: INestApplication;
  let port: number;

  beforeAll(async () => {
    const module = await compile();
    const options = { rawBody: true, logger: false } as const;
    app = createHttpApp(module, adapter, options);
    await app.listen(0, '127.0.0.1');
    port = (app.getHttpServer().address() as AddressInfo).port;
  });

  afterEach(() => void handled.splice(0));
  afterAll(() => app.close());

  /** @param headers Names and values in turn, so that a header can occur twice */
  function post(path: string, headers: readonly string[], content: Buffer): Promise<{ status: number; body: string }> {
    return new Promise((resolve, reject) => {
      const sent = request({ host: '127.0.0.1', port, path, method: 'POST', headers }, (response) => {
        void text(response).then((answer) => resolve({ status: response.statusCode!, body: answer }), reject);
      });
      sent.on('error', reject);
      sent.end(content);
    });
  }

  const flat = (headers: Record<string, string>, content: Buffer = body): string[] => [
    'host',
    'receiver',
    'content-length',
    String(content.length),
    ...Object.entries(headers).flat(),
  ];

  const fresh = (): string => `msg_${randomBytes(16).toString('hex')}`;

  it('accepts messages of both schemes with their raw bytes, and rejects all others with the same response', async () => {
    const first = fresh();
    expect(await post('/hooks/partner', flat(signed(body, first)), body)).toEqual({ status: 200, body: 'handled' });
    expect(handled[0]).toMatchObject({ source: 'partner', scheme: 'rullst-v1', id: first, kind: 'order.paid' });
    expect(Buffer.from(handled[0]!.body).equals(body)).toBe(true);
    for (const standardKey of [secret, privateKey]) {
      const headers = signStandard([standardKey], { id: fresh(), timestamp: now(), body });
      const standard = { 'content-type': 'application/json', ...headers };
      expect((await post('/hooks/partner', flat(standard), body)).status).toBe(200);
    }
    const good = signed(body, fresh());
    const { 'Rullst-Webhook-Signature': signature, ...unsigned } = good;
    const late = key.sign({ id: fresh(), kind: 'a', timestamp: now() - 302, body });
    const bad: Record<string, string[]> = {
      unsigned: flat(unsigned),
      'signed twice': [...flat(good), 'rullst-webhook-signature', signature!],
      'signed with another key': flat({ ...good, 'Rullst-Webhook-Key-Id': 'partner-2' }),
      'signed for another body': flat(signed(Buffer.from('{ "order": 43 }'))),
      're-serialized': flat(signed(Buffer.from(JSON.stringify(JSON.parse(body.toString()))))),
      'too old': flat({ 'content-type': 'application/json', ...late }),
      'without headers': flat({ 'content-type': 'application/json' }),
    };
    const answers = await Promise.all(Object.values(bad).map((headers) => post('/hooks/partner', headers, body)));
    expect(new Set(answers.map((answer) => JSON.stringify(answer)))).toEqual(
      new Set([JSON.stringify({ status: 401, body: answers[0]!.body })]),
    );
    expect(handled).toHaveLength(3);
    // Rejected requests leave no receipt that would block the real message.
    const receipts = await database.query(
      `SELECT message_id FROM deliveries.webhook_receipts WHERE source = 'partner'`,
    );
    expect(receipts.map((row) => row['message_id'])).not.toContain(good['Rullst-Webhook-Id']);
    expect(await post('/hooks/partner', flat(good), body)).toEqual({ status: 200, body: 'handled' });
  });

  it('accepts any content type, and rejects bodies above the limit, with or without Content-Length', async () => {
    const long = Buffer.from(`["${'x'.repeat(limit - 3)}"]`);
    expect((await post('/hooks/partner', flat(signed(long), long), long)).status).toBe(413);
    const plain = { ...signed(body, fresh()), 'content-type': 'application/octet-stream' };
    expect((await post('/hooks/partner', flat(plain), body)).status).toBe(200);
    const chunked = ['host', 'receiver', 'transfer-encoding', 'chunked', ...Object.entries(plain).flat()];
    expect((await post('/hooks/partner', chunked, long)).status).toBe(413);
    const exact = Buffer.from(`["${'x'.repeat(limit - 4)}"]`);
    expect((await post('/hooks/partner', flat(signed(exact, fresh()), exact), exact)).status).toBe(200);
  });

  it('handles a message once: a concurrent copy waits, and is a duplicate if the first commits, or handled if it rolls back', async () => {
    const message = flat(signed(body, fresh()));
    for (const [ending, expected] of [
      ['rolls back', { status: 200, body: 'handled' }],
      ['commits', { status: 200, body: 'duplicate' }],
    ] as const) {
      const inside = gate();
      const go = gate();
      beforeCommit = async () => {
        beforeCommit = () => Promise.resolve();
        inside.open();
        await go.passed;
        if (ending === 'rolls back') throw new Error('not now');
      };
      const headers = ending === 'rolls back' ? message : flat(signed(body, fresh()));
      const first = post('/hooks/partner', headers, body);
      await inside.passed;
      const second = post('/hooks/partner', headers, body);
      await until('the second waits for the first', async () => {
        const rows = await database.query(
          `SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = $1`,
          [database.name],
        );
        return rows.length === 1;
      });
      go.open();
      expect((await first).status).toBe(ending === 'rolls back' ? 500 : 200);
      expect(await second).toEqual(expected);
    }
  });
});

@Controller('strangers')
class OneOfManyController {
  @Post('known')
  @VerifyWebhook('partner')
  known(): void {}

  @Post('unknown')
  @VerifyWebhook('stranger')
  unknown(): void {}
}

@Controller('strangers')
@VerifyWebhook('stranger')
class AllController {}

it.each([
  ['a route', OneOfManyController],
  ['a controller', AllController],
])('an application does not start if %s names an unknown sender', async (_, controller) => {
  const app = (await compile([controller])).createNestApplication({ logger: false });
  await expect(app.init()).rejects.toMatchObject({
    code: 'WEBHOOK_CONFIGURATION',
    message: expect.stringMatching(
      /^@VerifyWebhook\("stranger"\) .* known senders: partner\. Add it to the option receive\.$/,
    ),
  });
  await app.close();
});

it('refuses every message whose body was discarded before the application got it, and logs how to fix it', async () => {
  const module = await compile();
  const app = module.createNestApplication({ logger: false });
  const serve = app.getHttpAdapter().getInstance();
  app
    .getHttpServer()
    .removeAllListeners('request')
    .on(
      'request',
      (incoming: Readable, response: unknown) => void text(incoming).then(() => serve(incoming, response)),
    );
  const lines: unknown[] = [];
  app.useLogger({ log: () => undefined, warn: () => undefined, error: (line: unknown) => void lines.push(line) });
  await app.listen(0, '127.0.0.1');
  const { port } = app.getHttpServer().address() as AddressInfo;
  const answer = await fetch(`http://127.0.0.1:${port}/hooks/partner`, { method: 'POST', headers: signed(), body });
  await app.close();
  expect(answer.status).toBe(500);
  expect(lines.join()).toContain('rawBody: true');
});

it('keeps receipts for 35 days or at least twice the tolerance, and then deletes them', async () => {
  const module = await compile();
  await module.init();
  const [receipts, dataSource] = [module.get(WebhookReceipts), module.get(DataSource)];
  const isFirst = (messageId: string, keepFor?: number): Promise<boolean> =>
    dataSource.transaction((tx) =>
      receipts.isFirst(tx, { source: 'other', id: messageId }, keepFor === undefined ? {} : { keepFor }),
    );
  expect([await isFirst('a'), await isFirst('a'), await isFirst('b', 600_000)]).toEqual([true, false, true]);
  await expect(isFirst('c', 599_999)).rejects.toMatchObject({ code: 'WEBHOOK_INPUT' });
  const [{ kept }] = (await database.query(
    `SELECT bool_and(forget_at > clock_timestamp() + interval '590 s') AS kept FROM deliveries.webhook_receipts WHERE source = 'other'`,
  )) as [{ kept: boolean }];
  expect(kept).toBe(true);
  const daysLeft = `SELECT ceil(date_part('epoch', forget_at - now()) / 86400) AS days FROM deliveries.webhook_receipts`;
  expect(await database.query(`${daysLeft} WHERE message_id = 'a'`)).toEqual([{ days: 35 }]);
  const isFirstAfterDays: Record<number, boolean> = {};
  for (const days of [9, 20, 30, 34, 36]) {
    const oldId = `after ${days}`;
    await isFirst(oldId);
    await database.query(
      `UPDATE deliveries.webhook_receipts SET forget_at = forget_at - interval '${days} days' WHERE message_id = '${oldId}'`,
    );
    // Each new receipt deletes expired ones.
    await isFirst(`beside ${days}`);
    isFirstAfterDays[days] = await isFirst(oldId);
  }
  expect(isFirstAfterDays).toEqual({ 9: false, 20: false, 30: false, 34: false, 36: true });
  await database.query(`DELETE FROM deliveries.webhook_receipts WHERE source <> 'other' OR message_id LIKE '% %'`);
  await database.query(`UPDATE deliveries.webhook_receipts SET forget_at = clock_timestamp() - interval '1 s'`);
  await isFirst('d');
  const left = await database.query(`SELECT message_id FROM deliveries.webhook_receipts WHERE source = 'other'`);
  expect(left).toEqual([{ message_id: 'd' }]);
  await module.close();
});

it.each<[string, ConstructorParameters<typeof WebhookVerifier>[1]]>([
  ['without a key', {}],
  ['with an offline key', { rullst: [new WebhookSigningKey('k', 'mock_k')] }],
  ['with two keys with the same id', { rullst: [newSigningKey('k'), newSigningKey('k')] }],
  ['with a tolerance of 301 s', { rullst: [key], tolerance: 301 }],
  ['with a limit of 0', { rullst: [key], limit: 0 }],
  ['with an unknown option', { rullst: [key], tolerence: 5 } as { rullst: WebhookSigningKey[] }],
])('refuses a verifier %s', (_, options) => {
  expect(() => new WebhookVerifier('partner', options)).toThrow(
    expect.objectContaining({ code: 'WEBHOOK_CONFIGURATION' }),
  );
});
