// Calls the admin API and the JSON API of webhooks as their OpenAPI document describes them.
import { DocumentBuilder, type OpenAPIObject, SwaggerModule } from '@nestjs/swagger';
import { deliveryEvent, DeliveryRecorder, scheduled } from 'nest-deliveries';
import { handlerOf } from '../support/handlers/handlers';
import { record } from '../support/fixture';
import {
  differences,
  exampleBodyOf,
  type Operation,
  operationsOf,
  responseDifferences,
  type Schema,
  tryOut,
} from '../support/open-api';
import { until } from '../support/until';
import { describeInBrowser, TestBrowser } from '../support/operators/browser';
import { type Stage, startStage } from '../support/operators/stage';

const orderPaid = deliveryEvent<{ orderId: string }>('order_paid', { subject: ({ orderId }) => orderId });

let stage: Stage;
let root: string;
let document: OpenAPIObject;
let operations: Operation[];

beforeAll(async () => {
  stage = await startStage('express', {
    // The examples name these handlers.
    providers: [
      handlerOf(orderPaid, { name: 'send-receipt' }, (_payload, { delivery }) =>
        stage.operations.setOutput(delivery, 'sent'),
      ),
      handlerOf(scheduled('0 6 1 1 *'), { name: 'daily-report' }),
    ],
    beforeListen(app) {
      document = SwaggerModule.createDocument(app, new DocumentBuilder().build());
      SwaggerModule.setup('docs', app, document, { swaggerOptions: { validatorUrl: null } });
      operations = operationsOf(document);
    },
  });
  root = await stage.app.getUrl();
});

afterEach(() => stage.restore());
afterAll(() => stage.close());

const nameOf = ({ method, path }: Operation): string => `${method} ${path}`;
const adminRead = (path: string): Operation =>
  operations.find((operation) => nameOf(operation) === `GET /admin/deliveries/api/${path}`)!;

/** Runs the handler once, and returns the id of its delivery. */
async function sendReceipt(): Promise<string> {
  await record(stage.app, orderPaid({ orderId: 'ord_123' }));
  return until('the handler has run', async () => {
    const { deliveries } = await stage.operations.list({ handler: 'send-receipt', status: 'succeeded' });
    return deliveries[0]?.id;
  });
}

/** Makes the schedule that the examples name. */
async function scheduleReport(): Promise<void> {
  const recorder = stage.app.get(DeliveryRecorder);
  const reportDue = deliveryEvent<{ at: string }>('report_due');
  await recorder.transaction((tx) => recorder.schedule(tx, reportDue, { key: '42', every: '1d' }));
}

/** The ids of things that are in the right state for the operation. */
async function idsFor({ path }: Operation): Promise<Record<string, string>> {
  const { failing, message, operation, failed } = stage.ids;
  if (path.includes('/operations/')) return { id: operation };
  if (path.endsWith('schedule')) await scheduleReport();
  if (path.includes('/replays')) await sendReceipt();
  if (!path.includes('/replays/{id}')) return { id: failed, endpoint: failing, message };
  const replay = await stage.operations.replay({ handler: 'send-receipt', again: true }, { actor: 'anna' });
  return { id: replay.id };
}

it('accepts the example of every operation, and responds as described', async () => {
  const problems: string[] = [];
  for (const operation of operations) {
    const response = await tryOut(root, operation, { parameters: await idsFor(operation) });
    const bodySchema = operation.requestBody?.content['application/json']!.schema;
    const found = [
      ...(bodySchema ? differences(bodySchema, exampleBodyOf(operation), 'example') : []),
      ...(response.ok ? await responseDifferences(operation, response) : [await response.text()]),
    ];
    problems.push(...found.map((problem) => `${nameOf(operation)}: ${problem}`));
    if (operation.method !== 'GET') await stage.restore();
  }
  expect(operations.length).toBeGreaterThanOrEqual(55);
  // This refusal is about the handler, and not about the request's form.
  expect(problems).toEqual([expect.stringMatching(/unsubscribe: .*send-receipt.* has no subscription/)]);
});

it('describes every field that a route names when it refuses an unknown one, and that refusal', async () => {
  const problems: string[] = [];
  let compared = 0;
  for (const operation of operations) {
    const response = await tryOut(root, operation, { parameters: await idsFor(operation), fields: { zzz: 'x' } });
    if (response.ok) {
      if (operation.method !== 'GET') await stage.restore();
      continue;
    }
    const known = /known are ([\w, ]+)/i.exec(await response.clone().text())?.[1]!.split(', ') ?? [];
    const described = [
      ...operation.parameters.map(({ name }) => name),
      ...Object.keys(operation.requestBody?.content['application/json']!.schema.properties ?? {}),
    ];
    const found = [
      ...known.filter((name) => !described.includes(name)),
      ...(await responseDifferences(operation, response)),
    ];
    problems.push(...found.map((problem) => `${nameOf(operation)}: ${problem}`));
    compared += known.length;
  }
  expect(problems).toEqual([]);
  expect(compared).toBeGreaterThan(100);
});

it("describes the fields of every object that the customers' API returns", () => {
  const isBare = ({ items, type, properties }: Schema): boolean =>
    items ? isBare(items) : type === 'object' && !properties;
  const schemas = operations
    .filter(({ path }) => path.startsWith('/api/webhooks/'))
    .map((operation) => {
      const response = operation.responses[200] ?? operation.responses[201];
      return { name: nameOf(operation), schema: response?.content?.['application/json']?.schema };
    })
    .filter(({ schema }) => schema);
  expect(schemas).toHaveLength(16);
  expect(schemas.filter(({ schema }) => isBare(schema!)).map(({ name }) => name)).toEqual([]);
});

it("refers to no named model in the customers' API, which could collide with one of the application", () => {
  const paths = Object.entries(document.paths).filter(([path]) => path.startsWith('/api/webhooks/'));
  expect(paths).not.toEqual([]);
  expect(JSON.stringify(paths)).not.toContain('$ref');
});

it("describes the last recovery and resend of a customer's endpoint", async () => {
  const endpoint = stage.ids.failing;
  await stage.own.resendFailed(endpoint, await stage.own.countFailed(endpoint));
  await stage.own.recover(endpoint);
  for (const [path, field] of [
    ['recovery', 'recovery'],
    ['failed/resend', 'progress'],
  ] as const) {
    const read = operations.find((each) => nameOf(each) === `GET /api/webhooks/endpoints/{endpoint}/${path}`)!;
    const response = await tryOut(root, read, { parameters: { endpoint } });
    expect(await response.clone().json()).toMatchObject({ [field]: { count: expect.any(Number) } });
    expect(await responseDifferences(read, response)).toEqual([]);
  }
});

it('fills in no filter that would hide deliveries', async () => {
  const response = await tryOut(root, adminRead('count'));
  expect(await response.json()).toEqual(await stage.operations.count({}));
});

it('requires no header', () => {
  const headers = operations.flatMap(({ parameters }) => parameters.filter((parameter) => parameter.in === 'header'));
  expect(headers).toEqual(Array(5).fill(expect.objectContaining({ name: 'idempotency-key', required: false })));
});

it("describes a handler's delivery whose output is no object", async () => {
  const id = await sendReceipt();
  const show = adminRead('deliveries/{id}');
  const response = await tryOut(root, show, { parameters: { id } });
  expect(await response.clone().json()).toMatchObject({ output: 'sent' });
  expect(await responseDifferences(show, response)).toEqual([]);
});

describeInBrowser('Swagger UI', () => {
  it('cancels a delivery', async () => {
    const browser = await TestBrowser.launch();
    try {
      const page = await browser.page(await browser.context());
      await page.goto(`${root}/docs#/deliveries/DeliveriesAdminController_cancel`);
      await page.getByRole('button', { name: 'Try it out' }).click();
      await page.getByPlaceholder('id', { exact: true }).fill(stage.ids.waiting);
      await page.getByRole('button', { name: 'Execute' }).click();

      expect(await page.locator('.live-responses-table .response .response-col_status').innerText()).toBe('200');
      expect(await stage.operations.show(stage.ids.waiting)).toMatchObject({ status: 'cancelled' });
    } finally {
      await browser.close();
    }
  });
});
