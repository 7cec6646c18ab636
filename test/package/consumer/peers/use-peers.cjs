// Uses each optional peer once: sends an email, counts it in prom-client, and signs a logout token. Prints the metrics and the token.
const { generateKeyPairSync } = require('node:crypto');
const { setTimeout: sleep } = require('node:timers/promises');
const { Module } = require('@nestjs/common');
const { NestFactory } = require('@nestjs/core');
const { ScheduleModule } = require('@nestjs/schedule');
const { DeliveriesModule, DeliveryChannel, DeliveryRecorder } = require('nest-deliveries');
const { logoutClaims, signLogoutToken } = require('nest-deliveries/backchannel-logout');
const {
  email,
  emailAddress,
  emailChannel,
  EmailChannel,
  emailKind,
  EmailModule,
  field,
} = require('nest-deliveries/email');
const { Client } = require('pg');
const { register } = require('prom-client');

const { DATABASE_URL, SMTP_URL, TEMPLATES } = process.env;
const welcome = emailKind('welcome', { name: field.text, link: field.link, note: field.optional(field.prose) });

class WelcomeChannel extends EmailChannel {
  deliveries({ payload }) {
    return [{ destination: 'an account', payload: { to: emailAddress(payload.address) } }];
  }

  message({ payload }) {
    return email(welcome, payload.to, { name: 'Ada', link: 'https://app.example/start' });
  }
}
DeliveryChannel(emailChannel)(WelcomeChannel);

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
  ],
  providers: [WelcomeChannel],
})(AppModule);

async function main() {
  const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn'] });
  const client = new Client({ connectionString: DATABASE_URL });
  await client.connect();
  await client.query('BEGIN');
  await app.get(DeliveryRecorder).record(client, { type: 'account_created', payload: { address: 'ada@example.com' } });
  await client.query('COMMIT');
  await client.end();
  let metrics;
  do {
    await sleep(50);
    metrics = await register.metrics();
  } while (!/^deliveries_attempts_total\{.*\} [1-9]/m.test(metrics));
  await app.close();
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const occasion = { issuer: 'https://id.example', clientId: 'shop', sid: '1', deliveryId: '1', now: Date.now() };
  const token = await signLogoutToken(logoutClaims(occasion), { kid: '1', alg: 'RS256', privateKey });
  process.stdout.write(JSON.stringify({ metrics, token }));
}

void main();
