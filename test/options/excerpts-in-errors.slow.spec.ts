import { Webhooks, WebhooksModule } from 'nest-deliveries/webhooks';
import { handlerOf, orderPaid, useHandlers } from '../support/handlers/handlers';
import { newKeyring, oneEventType } from '../support/webhooks/webhooks-app';

const fixture = useHandlers();
/** Just below the limit of payloads, which would refuse it first. */
const huge = 'x'.repeat(200_000);

type Calls = Record<string, () => unknown>;

/** The calls that fail with a long message, with its length. */
async function longErrorsOf(calls: Calls): Promise<string[]> {
  const found: string[] = [];
  for (const [name, call] of Object.entries(calls)) {
    const length = await Promise.resolve()
      .then(call)
      .then(
        () => 0,
        (error: Error) => error.message.length,
      );
    if (length > 1_500) {
      found.push(`${name}: ${length}`);
    }
  }
  return found;
}

/** Calls each public method with huge text in each position, so that new methods are covered too. */
function callsOf(target: object, skipped: readonly string[] = []): Calls {
  const id = '0190f7e2-0000-7000-8000-000000000000';
  const by = { actor: 'ada', timeout: 0 };
  const argumentLists = [
    [huge, by],
    [huge, 'charge', by],
    [id, huge, by],
    [{ [huge]: 1 }, by],
    ...['channel', 'handler', 'status', 'type', 'url'].map((field) => [{ [field]: huge }, by]),
  ];
  const prototype = Object.getPrototypeOf(target) as object;
  const methods = Object.entries(Object.getOwnPropertyDescriptors(prototype)).filter(
    ([name, { value }]) => typeof value === 'function' && !['constructor', ...skipped].includes(name),
  );
  return Object.fromEntries(
    methods.flatMap(([name, { value }]) =>
      argumentLists.map((given, index) => [`${name} ${index}`, () => Reflect.apply(value, target, given)]),
    ),
  );
}

test('errors of operations show only an excerpt of a huge argument', async () => {
  const { operations, module } = await fixture.start([handlerOf(orderPaid, { name: 'charge' })], {
    imports: [WebhooksModule.forRoot({ keyring: newKeyring(), eventTypes: oneEventType, http: { testMode: true } })],
  });
  await expect(operations.show(huge)).rejects.toThrow('xxxxx…');
  expect(await longErrorsOf(callsOf(operations))).toEqual([]);
  expect(await longErrorsOf(callsOf(module.get(Webhooks).of('acme')))).toEqual([]);
});

test('errors about outputs, payloads and options show only an excerpt', async () => {
  const invalid = [{ [huge]: Number.NaN }, { [`${huge}\0`]: 1 }, { [`${huge} `]: { deeper: undefined, list: [1n] } }];
  const messages: string[] = [];
  const app = await fixture.start([
    handlerOf(orderPaid, { name: 'charge' }, async (_payload, { delivery }) => {
      for (const output of invalid) {
        await app.operations.setOutput(delivery, output).catch((error: Error) => messages.push(error.message));
      }
    }),
  ]);
  await app.recorder.emit(orderPaid({ orderId: '1' }));
  await fixture.ended();
  expect(messages.map((message) => message.length < 500 && message.includes('xxxxx…'))).toEqual([true, true, true]);
  const calls: Calls = {
    payload: () => app.recorder.emit({ type: 'order_paid', payload: invalid[0] }),
    type: () => app.recorder.emit({ type: huge, payload: {} }),
    value: () => fixture.start([], { pollInterval: huge as never }),
    list: () => fixture.start([], { pollInterval: Array.from({ length: 50_000 }, () => 1) as never }),
    name: () => fixture.start([], { [huge]: 1 }),
  };
  expect(await longErrorsOf(calls)).toEqual([]);
});

test.each([
  ['handlers.byName', { handlers: { byName: new Map([['charge', { concurrency: 1 }]]) } }],
  ['channels', { channels: new Map([['handlers', { maxAttempts: 1 }]]) }],
  ['health', { health: new Map([['timeout', '1s']]) }],
  ['handlers', { handlers: new Map() }],
])('a Map as %s stops the start', async (path, options) => {
  await expect(fixture.start([handlerOf(orderPaid, { name: 'charge' })], options as never)).rejects.toThrow(
    `DeliveriesModule: ${path} is a Map. Pass a plain object, such as Object.fromEntries(map).`,
  );
});
