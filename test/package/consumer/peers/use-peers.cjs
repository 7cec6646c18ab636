// Uses each optional peer once: sends an email, counts it in prom-client, and sends a logout token.
// Prints the metrics and the token.
const { generateKeyPairSync } = require('node:crypto');
const events = require('node:events');
const { createServer } = require('node:http');
const { text } = require('node:stream/consumers');
const { setTimeout: sleep } = require('node:timers/promises');
const { Module } = require('@nestjs/common');
const { NestFactory } = require('@nestjs/core');
const { ScheduleModule } = require('@nestjs/schedule');
const { DeliveriesModule, DeliveryChannel, DeliveryRecorder } = require('nest-deliveries');
const { BackchannelLogoutModule, sessionRevoked } = require('nest-deliveries/backchannel-logout');
const {
  email,
  emailAddress,
  emailChannel,
  EmailChannel,
  emailKind,
  EmailModule,
  field,
} = require('nest-deliveries/email');
const { OutboundHttpModule } = require('nest-deliveries/outbound-http');
const { Client } = require('pg');
const { register } = require('prom-client');

const { DATABASE_URL, SMTP_URL, TEMPLATES } = process.env;
const welcome = emailKind('welcome', { name: field.text, link: field.link, note: field.optional(field.prose) });

class WelcomeChannel extends EmailChannel {
  deliveries({ type, payload }) {
    if (type !== 'account_created') return [];
    return [{ destination: 'an account', payload: { to: emailAddress(payload.address) } }];
  }

  message({ payload }) {
    return email(welcome, payload.to, { name: 'Ada', link: 'https://app.example/start' });
  }
}
DeliveryChannel(emailChannel)(WelcomeChannel);

const relyingParty = createServer().listen(0, '127.0.0.1');
const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });

function AppModule() {}
Module({
  imports: [
    ScheduleModule.forRoot(),
    DeliveriesModule.forRoot({ connection: DATABASE_URL }),
    EmailModule.forRoot({
      url: SMTP_URL,
      from: { name: 'Example', address: 'hello@example.com' },
      kinds: [welcome],
      templates: TEMPLATES,
    }),
    OutboundHttpModule.forRoot({ isGlobal: true, testMode: true }),
    BackchannelLogoutModule.forRoot({
      issuer: 'https://id.example',
      signingKeys: () => [{ kid: '1', alg: 'RS256', privateKey }],
      clientsOf: () => [{ clientId: 'shop', logoutUri: `http://127.0.0.1:${relyingParty.address().port}/logout` }],
    }),
  ],
  providers: [WelcomeChannel],
})(AppModule);

async function main() {
  const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn'] });
  const client = new Client({ connectionString: DATABASE_URL });
  await client.connect();
  await client.query('BEGIN');
  await app.get(DeliveryRecorder).record(client, { type: 'account_created', payload: { address: 'ada@example.com' } });
  await app.get(DeliveryRecorder).record(client, sessionRevoked({ sub: 'ada', sid: '1' }));
  const arrived = events.once(relyingParty, 'request');
  await client.query('COMMIT');
  await client.end();
  const [request, response] = await arrived;
  const token = new URLSearchParams(await text(request)).get('logout_token');
  response.end();
  let metrics;
  do {
    await sleep(50);
    metrics = await register.metrics();
  } while (!/^deliveries_attempts_total\{channel="email".*\} [1-9]/m.test(metrics));
  await app.close();
  relyingParty.close();
  process.stdout.write(JSON.stringify({ metrics, token }));
}

void main();
