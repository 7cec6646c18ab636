import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { OutboundHttp } from 'nest-deliveries/outbound-http';
import { startTestReceiver } from '../support/receiver';

it("sends no baggage that a tracing tool has added, but keeps the trace, the body and the caller's own", async () => {
  const receiver = await startTestReceiver();
  const http = new OutboundHttp({ testMode: true });
  const body = 'text\r\nbaggage: in the body\r\n';
  let names = ['baggage'];
  // OpenTelemetry and Sentry add their headers in this way.
  const instrument = ({ request }: any) => {
    for (const name of names) request.addHeader(name, 'user.id=42');
    request.addHeader('traceparent', 'trace');
  };
  subscribe('undici:request:create', instrument);
  try {
    await http.post(receiver.url, { body });
    names = [];
    await http.post(receiver.url, { body, headers: { Baggage: 'own=1' } });
    names = ['Baggage', 'baggage'];
    await http.post(receiver.url, { body });
  } finally {
    unsubscribe('undici:request:create', instrument);
    http.close();
    receiver.close();
  }
  expect(receiver.arrivals.map(({ headers }) => headers['baggage'])).toEqual([undefined, 'own=1', undefined]);
  for (const arrival of receiver.arrivals) {
    expect([arrival.headers['traceparent'], String(arrival.body)]).toEqual(['trace', body]);
  }
});
