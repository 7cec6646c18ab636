import { DeliveryRecorder } from 'nest-deliveries';
import { StandardSecret, signStandard, Webhooks } from 'nest-deliveries/webhooks';
import type { EventTypes } from '../../src/webhooks/event-types';
import { publicUrl, Service } from './accounts/support/service';
import { createTestCa } from '../support/certificates';
import { until } from '../support/until';
import { startTestReceiver, type TestReceiver } from '../support/receiver';

const routes = '/admin/webhooks/endpoints';

let service: Service;
let receiver: TestReceiver;

beforeAll(async () => {
  const ca = await createTestCa();
  receiver = await startTestReceiver(await ca.issue({ hosts: ['127.0.0.1'] }));
  service = await Service.start({ outboundHttp: { testMode: { ca: ca.certificate } } });
});

afterAll(async () => {
  await service.close();
  receiver.close();
});

it('operators manage endpoints over HTTP, invalid requests get a clear message, and other users are rejected', async () => {
  const token = 'operator';
  const eventTypes = ['account.created'];
  const valid = { url: receiver.url, eventTypes };
  expect((await service.call('POST', routes, { body: valid })).status).toBe(401);
  const refused = await Promise.all(
    [{ url: 'https://10.0.0.1/' }, { url: 5 }, { ...valid, eventTypes: [] }, {}, { ...valid, kinds: [] }].map((body) =>
      service.call('POST', routes, { token, body }),
    ),
  );
  expect(refused).toMatchObject(
    ['url', 'url', 'eventTypes', 'url', 'kinds'].map((field) => ({
      status: 400,
      body: { statusCode: 400, code: 'WEBHOOK_INPUT', field, message: expect.stringMatching(/^The .+ must be .+\.$/) },
    })),
  );

  const { endpoint } = await service.must<{ endpoint: { id: string } }>('POST', routes, { token, body: valid });
  const at = `${routes}/${endpoint.id}`;
  const none = { token, body: {} };
  receiver.answer(() => 410);
  await service.must('POST', '/accounts', { body: { handle: 'ada' } });
  const show = (): Promise<{ status: string; lastAttempt?: object }> => service.must('GET', at, { token });
  // Attempts are logged in batches, shortly after the endpoint is disabled.
  await until('the endpoint is disabled, and the attempt logged', async () => {
    const { status, lastAttempt } = await show();
    return status === 'disabled' && lastAttempt !== undefined;
  });
  // Attempts are written in groups, shortly afterwards.
  await until('the attempt is in the log', async () => 'lastAttempt' in (await show()));
  expect(await show()).toMatchObject({ disabledReason: 'gone', recent: { failed: 1 }, lastAttempt: { status: 410 } });
  const counted = await until('the message has failed', async () => {
    const answer = await service.must<{ count: number; asOf: string }>('POST', `${at}/failed/count`, none);
    return answer.count === 1 && { asOf: answer.asOf };
  });
  expect((await service.call('POST', `${at}/failed/resend`, { token, body: counted })).status).toBe(409);
  expect(await service.call('POST', `${at}/failed/count`, { token, body: { from: 'x' } })).toMatchObject({
    status: 400,
    body: { field: 'from', message: expect.stringContaining('The from must be a time such as') },
  });
  await service.must('POST', `${at}/enable`, none);
  receiver.answer(() => 204);
  // Sending all failed messages again needs a count first.
  const uncounted = await service.call<{ message: string }>('POST', `${at}/failed/resend`, none);
  expect(uncounted).toMatchObject({ status: 400, body: { message: expect.stringContaining('count first') } });
  expect(await service.must('POST', `${at}/failed/resend`, { token, body: counted })).toMatchObject({ count: 1 });
  await until('it has arrived', () => receiver.arrivals.length === 2);
  await service.must('POST', `${at}/test`, none);
  await until('a test has arrived', () => receiver.arrivals.length === 3);
  await service.must('POST', `${at}/disable`, none);
  expect((await service.call('POST', `${at}/test`, none)).status).toBe(409);
  expect(await service.must('POST', '/admin/webhooks/reseal', none)).toEqual([]);
});

it('the inbox handles a signed message once', async () => {
  const { path, secret } = await service.must<{ path: string; secret: string }>('GET', '/admin/webhooks/inbox', {
    token: 'operator',
  });
  const body = Buffer.from('{ "type": "invoice.paid" }');
  const timestamp = Math.floor(Date.now() / 1_000);
  const post = async (key: StandardSecret): Promise<[number, unknown]> => {
    const headers = signStandard([key], { id: 'msg_1', timestamp, body });
    const response = await fetch(service.application.url + path, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...headers },
      body,
    });
    return [response.status, await response.json()];
  };
  const known = new StandardSecret(secret);
  expect(await post(known)).toEqual([200, { duplicate: false }]);
  expect(await post(known)).toEqual([200, { duplicate: true }]);
  const stranger = new StandardSecret(`whsec_${Buffer.alloc(32, 1).toString('base64')}`);
  expect((await post(stranger))[0]).toBe(401);
  const events = await service.database.query(
    `SELECT payload FROM deliveries.events WHERE type = 'partner_message_received'`,
  );
  expect(events).toEqual([{ payload: { messageId: 'msg_1' } }]);
});

it('an account opens its own webhooks page, and nothing of it is left when the account is deleted', async () => {
  const { accountId, token } = await service.person();
  expect((await service.call('POST', '/account/webhooks/link')).status).toBe(401);
  const { url } = await service.must<{ url: string }>('POST', '/account/webhooks/link', { token });
  expect(url).toContain(`${publicUrl}/webhooks/link/`);
  const local = service.application.url + new URL(url).pathname;
  const form = new URLSearchParams({ url: receiver.url, eventTypes: 'order.placed' });
  expect(await (await fetch(local, { method: 'POST', body: form })).text()).toContain('whsec_');
  const before = receiver.arrivals.length;
  const { nest } = service.application;
  const data = { number: 1, item: 'Coffee' };
  await nest
    .get(DeliveryRecorder)
    .transaction((tx) =>
      nest.get<Webhooks<EventTypes>>(Webhooks).publish(tx, { tenant: accountId, type: 'order.placed', data }),
    );
  await until('the webhook has arrived', () => receiver.arrivals.length > before);
  await service.must('DELETE', `/admin/accounts/${accountId}`, { token: 'operator' });
  const left = `SELECT FROM deliveries.webhook_endpoints WHERE tenant = $1
                UNION ALL SELECT FROM deliveries.webhook_messages WHERE tenant = $1`;
  expect(await service.database.query(left, [accountId])).toEqual([]);
});
