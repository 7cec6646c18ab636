import { type CanActivate, Module } from '@nestjs/common';
import { DeliveriesModule, DeliveryCleaner, type MessageView, type SearchHit } from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { DataSource } from 'typeorm';
import { AttemptTally } from '../../../libs/queue/src';
import { describeWebhooks } from '../../../libs/commands/src/describe-webhooks';
import { type CommandResult, runCommand, runBin } from '../../support/operators/commands';
import { useApp } from '../../support/fixture';
import { SenderApp } from '../../support/webhooks/sender-app';
import { resetQueue } from '../../support/database/reset-queue';

const letIn: CanActivate = { canActivate: () => true };
const actor = 'ada';
const { database, keep } = useApp({ database: 'shared' });
let sender: SenderApp;

afterEach(() => resetQueue(sender.app));

beforeAll(async () => {
  const canSeePayload = (request: { headers: Record<string, string> }): boolean => request.headers.role === 'admin';
  sender = keep(
    await SenderApp.start(database.url, {
      deliveries: { admin: { guards: [letIn], isOperator: () => true, canSeePayload } },
    }),
  );
});

async function endpoint(tenant: string, status: number, description?: string): Promise<string> {
  const receiver = await sender.receiver();
  receiver.answer(() => status);
  const created = await sender.webhooks.of(tenant).create({ url: receiver.url, ...(description && { description }) });
  return created.endpoint.id;
}

const publish = (tenant: string, more: { type?: string; subject?: string; key?: string } = {}): Promise<string> =>
  sender.app.get(DataSource).transaction(async (tx) => {
    const { id } = await sender.webhooks.publish(tx, { tenant, type: 'order.paid', data: { card: 'visa' }, ...more });
    return id!;
  });

/** An order that one endpoint of Hooli accepts, and the other answers with 500. */
async function order(): Promise<{ id: string; erp: string; crm: string }> {
  const [erp, crm] = [await endpoint('hooli', 204, 'ERP'), await endpoint('hooli', 500, 'CRM')];
  const id = await publish('hooli', { subject: 'ord_123', key: '#1001/paid' });
  await sender.tester.drain();
  return { id, erp, crm };
}

const messagesIn = (hits: readonly SearchHit[]): MessageView[] =>
  hits.flatMap((hit) => (hit.kind === 'message' ? hit.message : []));

const states = ({ deliveries }: MessageView): unknown[] =>
  deliveries.map(({ receiver, status, lastError }) => [receiver.name, status, lastError]);

const atEachEndpoint = [
  ['hooli: CRM', 'pending', '500'],
  ['hooli: ERP', 'succeeded', null],
];

/** Runs a command with the providers of `npx nest-deliveries`, which knows no channels. */
function npx(...args: string[]): Promise<CommandResult> {
  @Module({
    imports: [DeliveriesModule.forRoot({ connection: database.url }), DeliveriesCommandModule.forRoot()],
    providers: [describeWebhooks],
  })
  class Commands {}
  return runCommand(args, database.url, Commands);
}

it('finds a message by its id, subject, key, type and customer, with its state at each endpoint', async () => {
  const { id } = await order();
  await endpoint('acme', 204);
  await publish('acme', { type: 'order.refunded', subject: 'ord_1234' });
  const searches = [
    [id, 'id'],
    [` "${id.toUpperCase()}" `, 'id'],
    ['ord_123', 'subject'],
    ['ord_123\n', 'subject'],
    ['#1001/paid', 'key'],
    ['Order.Paid', 'title'],
    ['hooli', 'customer'],
  ] as const;
  for (const [text, matched] of searches) {
    const hits = (await sender.operations.search(text)).filter(({ kind }) => kind === 'message');
    const message = { id, title: 'order.paid', subject: 'ord_123', key: '#1001/paid', customer: 'hooli' };
    expect([text, hits]).toMatchObject([text, [{ matched, message }]]);
    expect(messagesIn(hits).map(states)).toEqual([atEachEndpoint]);
  }
});

it('shows customer, type, subject and receiver in lists, and body and other endpoints in the details', async () => {
  const { id } = await order();
  const { deliveries } = await sender.operations.list({ status: 'succeeded' });
  expect(deliveries).toMatchObject([
    { customer: 'hooli', title: 'order.paid', subject: 'ord_123', receiverName: 'hooli: ERP' },
  ]);
  const { content, message } = await sender.operations.show(deliveries[0]!.id);
  expect(content).toMatchObject({ type: 'order.paid', data: { card: 'visa' } });
  expect(message!.id).toBe(id);
  expect(states(message!)).toEqual(atEachEndpoint);
});

it('refuses the filter customer for webhooks, which would match none, and names the lane', async () => {
  await endpoint('hooli', 500);
  await publish('hooli');
  await sender.tester.drain();

  const { code, stderr } = await npx('retry', '--channel', 'webhooks', '--customer', 'hooli', '--waiting');
  expect({ code, stderr }).toMatchObject({ code: 2, stderr: expect.stringMatching(/customer.*webhooks.*lane/) });
  expect(await sender.operations.count({ channel: 'webhooks', lane: 'hooli' })).toMatchObject({ count: 1 });
  expect(await sender.operations.count({ channel: 'webhooks', customer: 'unknown' })).toMatchObject({ count: 0 });
});

it('shows the body only to users who may see payloads, and never the URL', async () => {
  await order();
  const get = async (path: string, role: string): Promise<string> =>
    (await fetch(`${await sender.app.getUrl()}/admin/deliveries/api/${path}`, { headers: { role } })).text();
  const found = await get('search?text=ord_123&customer=hooli', 'support');
  const [message] = messagesIn(JSON.parse(found) as SearchHit[]);
  expect(states(message!)).toEqual(atEachEndpoint);
  const path = `deliveries/${message!.deliveries[0]!.id}`;
  const hidden = found + (await get(path, 'support')) + (await get('deliveries', 'support'));
  expect(hidden).not.toMatch(/visa|127\.0\.0\.1/);
  expect(await get(path, 'admin')).toContain('visa');
});

it('still says what happened after clean-up has deleted the deliveries', async () => {
  const { id, crm } = await order();
  const { deliveries } = await sender.operations.list({ lane: crm });
  await sender.operations.cancel(deliveries[0]!.id, { actor });
  await database.query(`UPDATE deliveries.deliveries SET settled_at = settled_at - interval '40 days'`);
  await sender.app.get(DeliveryCleaner).runOnce();
  for (const text of [id, 'ord_123']) {
    expect(messagesIn(await sender.operations.search(text))).toMatchObject([
      {
        deliveries: [
          { receiver: { name: 'hooli: CRM' }, status: 'cancelled', isDeleted: true },
          { receiver: { name: 'hooli: ERP' }, status: 'succeeded', isDeleted: true },
        ],
      },
    ]);
  }
});

it('marks the latest delivery of a message that was sent again', async () => {
  const { id, erp } = await order();
  await sender.webhooks.of('hooli').resend(id, erp);
  const [message] = messagesIn(await sender.operations.search('ord_123'));
  expect(message!.deliveries.slice(1)).toMatchObject([
    { receiver: { lane: erp }, status: 'pending', isLatest: true },
    { receiver: { lane: erp }, status: 'succeeded', isLatest: false },
  ]);
});

it('puts the exact customer first, and says that the list of similar ones is cut', async () => {
  const { url } = await sender.receiver();
  for (const nth of [10, 11, 12, 13, 14, 15, 16, 1]) await sender.webhooks.of(`cust-${nth}`).create({ url });
  const hits = await sender.operations.search('cust-1');
  expect(hits.map((hit) => hit.kind === 'receiver' && [hit.receiver.name, hit.isExact, hit.more])).toEqual([
    ['cust-1', true, undefined],
    ...[10, 11, 12, 13].map((nth) => [`cust-${nth}`, false, undefined]),
    ['cust-14', false, true],
  ]);
});

it('pages through the messages of a subject that customers share, and narrows them to one', async () => {
  const ids: string[] = [];
  for (const tenant of ['a', 'b', 'c']) await endpoint(tenant, 204);
  for (let nth = 0; nth < 27; nth += 1) ids.unshift(await publish('abc'[nth % 3]!, { subject: '1001' }));
  const first = await sender.operations.search('1001');
  const { more, next } = first.at(-1) as Extract<SearchHit, { kind: 'message' }>;
  const rest = await sender.operations.search('1001', { after: next! });
  expect([more, first.length, rest.at(-1)!.more]).toEqual([true, 20, undefined]);
  expect(messagesIn([...first, ...rest]).map(({ id }) => id)).toEqual(ids);
  for (const text of ['1001', 'order.paid']) {
    const narrowed = messagesIn(await sender.operations.search(text, { customer: 'c' }));
    expect(narrowed.map(({ id }) => id)).toEqual(ids.filter((_, at) => at % 3 === 0));
  }
});

it('takes the printed name of a receiver wherever it takes a lane', async () => {
  const { crm } = await order();
  const target = { channel: 'webhooks', lane: 'hooli: CRM' };
  expect((await sender.operations.list({ lane: 'hooli: CRM' })).deliveries).toMatchObject([{ lane: crm }]);
  expect(await sender.operations.preview('send', target)).toMatchObject({ count: 1 });
  expect(await sender.operations.receiver(target)).toMatchObject({ lane: crm, waiting: 1 });
  expect(await sender.operations.search('hooli: CRM')).toMatchObject([{ receiver: { lane: crm }, isExact: true }]);
});

it('sends the next message of a receiver right after its first failure', async () => {
  const { crm } = await order();
  await database.query('DELETE FROM deliveries.delivery_receivers');
  const [waiting] = (await sender.operations.list({ lane: crm })).deliveries;
  const sent = await sender.operations.sendNow({ channel: 'webhooks', lane: crm }, { actor });
  expect(sent.id).toBe(waiting!.id);
});

it('tells endpoints with the same description apart', async () => {
  const ids = [await endpoint('acme', 204), await endpoint('acme', 204)];
  const lane = `acme (${ids[1]!.slice(-6)})`;
  expect(await sender.operations.pause({ channel: 'webhooks', lane }, { actor })).toMatchObject({ lane: ids[1] });
  await expect(sender.operations.pause({ channel: 'webhooks', lane: 'acme' }, { actor })).rejects.toThrow(
    `must name one receiver, but "acme" can mean "acme (${ids[0]!.slice(-6)})" (${ids[0]}), "${lane}" (${ids[1]})`,
  );
});

it.each([
  ['its customer', () => 'hooli'],
  ['its id in capitals', (id: string) => id.toUpperCase()],
])('pauses and resumes a receiver by %s', async (_, spell) => {
  const id = await endpoint('hooli', 204, 'ERP');
  const target = { channel: 'webhooks', lane: spell(id) };
  const paused = await sender.operations.pause(target, { actor });
  expect([paused.lane, paused.receiverName, paused.warning]).toEqual([id, 'hooli: ERP', undefined]);
  await publish('hooli');
  await sender.tester.drain();
  expect(await sender.operations.count({ status: 'succeeded' })).toMatchObject({ count: 0 });
  expect(await sender.operations.resume(target, { actor })).toHaveLength(1);
  await sender.tester.drain();
  expect(await sender.operations.count({ status: 'succeeded' })).toMatchObject({ count: 1 });
});

it('doesn’t count a failed test in the metric of failed attempts', async () => {
  const id = await endpoint('hooli', 500);
  await sender.webhooks.of('hooli').sendTest(id);
  expect(await sender.tester.drain()).toHaveLength(1);
  expect(sender.app.get(AttemptTally).of('webhooks')).toMatchObject({ failed: 0 });
  await endpoint('acme', 410);
  await publish('acme');
  await sender.tester.drain();
  expect(sender.app.get(AttemptTally).of('webhooks')).toMatchObject({ failed: 1 });
});

it('finds messages and receivers in npx nest-deliveries, and warns of an unknown receiver', async () => {
  const { crm } = await order();
  const env = { DATABASE_URL: database.url };
  const [subject, receiver, paused, unknown] = [
    await runBin(['search', 'ord_123'], env),
    await npx('search', 'hool'),
    await npx('pause', 'webhooks', '--lane', 'hooli: CRM'),
    await npx('pause', 'webhooks', '--lane', 'holi'),
  ];
  expect(subject.stdout).toMatch(/hooli +order\.paid +ord_123 +hooli: CRM +pending +500 .*\n.*hooli: ERP +succeeded/);
  expect(receiver.stdout).toMatch(new RegExp(`receiver +hooli: CRM +list --channel webhooks --lane ${crm}`));
  expect((await npx('list', '--lane', 'hooli: CRM')).stdout).toMatch(
    /hooli: CRM +order\.paid +ord_123 +[0-9a-f-]{36}\n$/,
  );
  expect(paused).toMatchObject({ stdout: 'Paused hooli: CRM until it is resumed.\n', stderr: '' });
  expect(unknown.stderr).toContain('No receiver "holi" of webhooks is known');
}, 60_000);
