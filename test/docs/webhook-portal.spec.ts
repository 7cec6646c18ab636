import type { NestExpressApplication } from '@nestjs/platform-express';
import { Webhook } from 'standardwebhooks';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { verificationExamples } from '../../libs/webhook-portal/src/pages/verification';
import { compileApp } from '../support/deliveries-app';
import { createTestDatabase } from '../support/test-database';
import { until } from '../support/until';
import { startTestReceiver } from '../support/receiver';

test('the application of the portal guide embeds the portal, and its webhooks arrive', async () => {
  const database = await createTestDatabase({ empty: true });
  process.env.DATABASE_URL = database.url;
  process.env.WEBHOOK_KEYS = `2026-09:${randomBytes(32).toString('base64')}`;
  // Loaded only now, because the module reads the environment on import.
  const { AppModule } = jest.requireActual<typeof import('./webhook-portal/app.module')>('./webhook-portal/app.module');
  const module = await compileApp({ imports: [AppModule] });
  const nest = module.createNestApplication<NestExpressApplication>({ forceCloseConnections: true });
  const receiver = await startTestReceiver();
  try {
    await nest.listen(0, '127.0.0.1');
    const url = await nest.getUrl();
    const settings = await (await fetch(`${url}/settings`)).text();
    const link = new URL(/iframe src="([^"]+)"/.exec(settings)![1]!);
    const page = await fetch(url + link.pathname);
    expect(page.headers.get('content-security-policy')).toContain('frame-ancestors http://localhost:3000');
    const form = new URLSearchParams({ url: receiver.url, which: 'all' });
    const answer = await (await fetch(url + link.pathname, { method: 'POST', body: form })).text();
    const secret = /whsec_[\w+/=]+/.exec(answer)![0];
    await fetch(`${url}/orders`, { method: 'POST' });
    const { body, headers } = await until('the webhook has arrived', () => receiver.arrivals[0]);
    expect(new Webhook(secret).verify(body, headers)).toMatchObject({ type: 'order.paid', data: { total: 1900 } });
  } finally {
    receiver.close();
    await nest.close();
    await database.drop();
  }
}, 120_000);

test('the page for customers verifies like the portal shows', () => {
  const page = readFileSync(join(__dirname, '../../docs/webhooks/customer-guide.md'), 'utf8');
  for (const [language, code] of Object.entries(verificationExamples)) {
    expect(page).toContain(`### ${language}\n`);
    expect(page).toContain(`\n${code}\n`);
  }
});
