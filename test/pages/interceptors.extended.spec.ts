// Every route behind global interceptors that reshape answers.
import { ClassSerializerInterceptor, type NestInterceptor } from '@nestjs/common';
import { Reflector } from '@nestjs/core';
import { DocumentBuilder, SwaggerModule } from '@nestjs/swagger';
import { deliveryEvent, DeliveryRecorder, scheduled } from 'nest-deliveries';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { map } from 'rxjs';
import { type Stage, startStage } from '../support/operators/stage';
import { ServedPage } from '../support/operators/served-page';
import { handlerOf } from '../support/handlers/handlers';
import { record } from '../support/fixture';
import { differences, type Operation, operationsOf, tryOut } from '../support/open-api';
import { firstInCi, isLongRun } from '../support/long-run';
import { platforms } from '../support/http-platforms';

const keepData = (answer: any): unknown => ({ success: true, data: answer?.data ?? null });
/** What the application's envelope makes of an answer in the running test. */
let reshape: (answer: any, response: any) => unknown;
const envelope: NestInterceptor = {
  intercept: (context, next) => next.handle().pipe(map((answer) => reshape(answer, context.getArgByIndex(1)))),
};
beforeEach(() => void (reshape = keepData));

const orderPaid = deliveryEvent<object>('order_paid', { subject: () => 'ord_123' });

const surface = readFileSync(join(__dirname, '../surface/report/names.txt'), 'utf8');
const pageRoutes = [
  ...surface.matchAll(/^route (admin|portal) (?:\/admin\/deliveries|\/webhooks\/link\S*:d)\/(?!api\/)(\S+) (\w+)$/gm),
];

describe.each(firstInCi(platforms, 2))('on %s', (platform) => {
  let stage: Stage;
  let operations: Operation[];

  beforeAll(async () => {
    stage = await startStage(platform, {
      // The examples of the OpenAPI document name these handlers.
      providers: [
        handlerOf(orderPaid, { name: 'send-receipt' }),
        handlerOf(scheduled('0 6 1 1 *'), { name: 'daily-report' }),
      ],
      beforeListen(app) {
        app.useGlobalInterceptors(new ClassSerializerInterceptor(app.get(Reflector)), envelope);
        operations = operationsOf(SwaggerModule.createDocument(app, new DocumentBuilder().build()));
      },
    });
  });

  afterEach(() => stage.restore());
  afterAll(() => stage.close());

  it('the API exports the same file as the portal', async () => {
    const download = async (root: string) => {
      const response = await fetch(`${root}messages.csv?search=ord_2`);
      const headers = ['content-type', 'content-disposition'].map((name) => response.headers.get(name));
      return { status: response.status, headers, text: await response.text() };
    };

    const fromPortal = await download(stage.urls.portal);

    expect(fromPortal).toMatchObject({ status: 200, text: expect.stringContaining('ord_2') });
    expect(await download(stage.urls.tenantApi)).toEqual(fromPortal);
  });

  it.each<[string, typeof reshape]>([
    ['keeps only `data`', keepData],
    ['keeps only `payload`', (answer) => ({ payload: answer?.payload })],
    ['wraps it', (data) => ({ data })],
    ['drops it', () => undefined],
    [
      'sets the status 200, and lets proxies store it',
      (answer, response) => {
        response.status(200);
        stage.app.getHttpAdapter().setHeader(response, 'Cache-Control', 'public');
        return answer;
      },
    ],
  ])('a new endpoint’s answer has its secret behind an interceptor that %s', async (_, change) => {
    reshape = change;

    const response = await fetch(`${stage.urls.tenantApi}endpoints`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ url: stage.receiver.url }),
    });

    expect([response.status, response.headers.get('cache-control')]).toEqual([201, 'no-store']);
    expect(await response.json()).toMatchObject({ secrets: { secret: expect.stringMatching(/^whsec_/) } });
  });

  async function idFor({ path }: Operation) {
    if (path.endsWith('schedule')) {
      // The examples name this schedule.
      const reportDue = deliveryEvent<{ at: string }>('report_due');
      const recorder = stage.app.get(DeliveryRecorder);
      await recorder.transaction((tx) => recorder.schedule(tx, reportDue, { key: '42', every: '1d' }));
    }
    if (path.includes('/operations/')) return stage.ids.operation;
    if (!path.includes('/replays')) return stage.ids.failed;
    await record(stage.app, orderPaid({}));
    if (!path.includes('{id}')) return '';
    return (await stage.operations.replay({ handler: 'send-receipt', again: true }, { actor: 'anna' })).id;
  }

  // JSON routes don't touch the platform's response, so one platform is enough for CI.
  if (platform === 'express' || isLongRun) {
    it('each JSON route answers as OpenAPI says', async () => {
      const problems: string[] = [];
      for (const operation of operations) {
        const parameters = { id: await idFor(operation), endpoint: stage.ids.failing, message: stage.ids.message };
        const response = await tryOut(await stage.app.getUrl(), operation, { parameters });
        const text = await response.text();
        const schema = operation.responses[response.status]?.content?.['application/json']?.schema;
        if (!response.ok) problems.push(text);
        else if (schema) problems.push(...differences(schema, JSON.parse(text), operation.path));
        if (operation.method !== 'GET') await stage.restore();
      }
      expect(problems).toEqual([expect.stringContaining('has no subscription')]);
    });
  }

  it('no page or form is changed', async () => {
    const problems: string[] = [];
    for (const [, site, path, method] of pageRoutes) {
      const portalId = path!.startsWith('endpoints') ? stage.ids.failing : stage.ids.message;
      const [root, id] = site === 'admin' ? [stage.urls.dashboard, stage.ids.failed] : [stage.urls.portal, portalId];
      const body = method === 'POST' ? new URLSearchParams() : undefined;
      const response = await fetch(root + path!.replace(':id', id), { method, body });
      const text = await response.text();
      if (response.status >= 500 || /^\{("success"|"data"|\})/.test(text)) problems.push(`${method} ${path}: ${text}`);
    }
    expect(pageRoutes.length).toBeGreaterThanOrEqual(40);
    expect(problems).toEqual([]);

    await stage.restore();
    const page = await ServedPage.open(`${stage.urls.dashboard}messages/${stage.ids.waiting}`);
    expect((await page.click('Cancel it')).text).toContain('Cancelled');
    const styleSheet = await fetch(new URL(/assets\/[^"]+\.css/.exec(page.html)![0], stage.urls.dashboard));
    expect(await styleSheet.text()).toContain(':root');
  });
});
