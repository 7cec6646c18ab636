import * as Sentry from '@sentry/node';

// Sends webhooks under Sentry's defaults, then reports an unrelated error. Prints all that Sentry would upload, and all that
// undici publishes about the requests, which is where OpenTelemetry and other tools read their URLs.
const uploaded: unknown[] = [];
Sentry.init({
  dsn: 'https://key@sentry.invalid/1',
  tracesSampleRate: 1,
  includeServerName: false,
  transport: () => ({ send: async (envelope) => (uploaded.push(envelope), {}), flush: async () => true }),
});
const { subscribe } = require('node:diagnostics_channel') as typeof import('node:diagnostics_channel');
const { OutboundHttp } = require('nest-deliveries/outbound-http') as typeof import('nest-deliveries/outbound-http');

const published: unknown[] = [];
for (const name of ['request:create', 'client:sendHeaders', 'request:headers', 'request:trailers', 'request:error']) {
  subscribe(`undici:${name}`, ({ request, headers }: any) => published.push([request.origin, request.path, headers]));
}

async function main() {
  const http = new OutboundHttp({ testMode: true });
  await Sentry.startSpan({ name: 'attempts' }, async () => {
    for (const url of process.argv.slice(2)) await http.post(url, { body: '{}' });
  });
  Sentry.captureException(new Error('unrelated'));
  await Sentry.flush();
  http.close();
  process.stdout.write(JSON.stringify({ uploaded, published }));
}

void main();
