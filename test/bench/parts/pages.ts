import { WebhookPortal, WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { WebhookKeyring, Webhooks, WebhooksModule, WebhookStorageKey } from 'nest-deliveries/webhooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ServedBench, serveBench } from '../admin/application';
import { withClient } from '../../support/database/filling';
import { fillWebhooks, largeCustomer, orderEvents } from '../../support/webhooks/fill-webhooks';
import { visit } from '../admin/visits';
import { type Measurement, type Part, rounded, type Run } from '../part';
import { percentile } from '../queue/contender';

const messages = 100_000;
/** For the 95th percentile of each page, in ms. */
const aim = 150;
const database = 'bench_pages';

/** A message of the large customer, and one of its endpoints. */
interface Sample {
  readonly subject: string;
  readonly message: string;
  readonly endpoint: string;
}

const dashboardPages = ({ subject, message, endpoint }: Sample): Record<string, string> => ({
  Now: 'now',
  'Now, a week': 'now?window=7d',
  Messages: 'messages',
  'Messages, failed': 'messages?status=failed',
  'Messages, waiting': 'messages?status=pending',
  'Messages of a receiver': `messages?channel=webhooks&lane=${endpoint}`,
  Message: `messages/${message}`,
  Receivers: 'receivers',
  'Receivers, failing': 'receivers?failing=true',
  Receiver: `receiver?channel=webhooks&lane=${endpoint}`,
  Channel: 'receiver?channel=webhooks',
  Log: 'log',
  'Search for a subject': `search?q=${subject}`,
  'Search for a key': `search?q=${subject}:order.paid`,
  'Search for a message id': `search?q=msg_${message.replaceAll('-', '')}`,
  'Search for an event type': 'search?q=order.refunded',
  'Search for a customer': `search?q=${largeCustomer}`,
  'Search without a result': 'search?q=ord_unknown',
});

const portalPages = ({ subject, message, endpoint }: Sample): Record<string, string> => ({
  Endpoints: 'endpoints',
  'New endpoint': 'endpoints/new',
  Endpoint: `endpoints/${endpoint}`,
  'Edit an endpoint': `endpoints/${endpoint}/edit`,
  'Missed messages': `endpoints/${endpoint}/missed`,
  'Rotate the secret': `endpoints/${endpoint}/rotate`,
  Messages: 'messages',
  Message: `messages/msg_${message.replaceAll('-', '')}`,
  'Search for a subject': `messages?search=${subject}`,
  'Search for an event type': 'messages?search=order.refunded',
  'Search without a result': 'messages?search=ord_unknown',
  Events: 'events',
});

/** Each page of the dashboard and of the portal in a webhook business. The portal is that of its largest customer. */
export const pagesPart: Part = {
  name: 'pages',
  about: `Pages among 100,000 webhook messages; the aim is ${aim} ms`,
  async run(run) {
    const onServer = (sql: string): Promise<unknown> => withClient(run.stage.url, (client) => client.query(sql));
    await onServer(`DROP DATABASE IF EXISTS ${database} WITH (FORCE)`);
    await onServer(`CREATE DATABASE ${database}`);
    const url = Object.assign(new URL(run.stage.url), { pathname: `/${database}` }).href;
    const keyring = new WebhookKeyring(new WebhookStorageKey('bench', Buffer.alloc(32, 7)));
    const served = await serveBench(url, [
      WebhooksModule.forRoot({ keyring, eventTypes: orderEvents, http: { testMode: true } }),
      WebhookPortalModule.forRoot({ name: 'Bench', baseUrl: 'http://localhost' }),
    ]);
    try {
      await fillWebhooks(url, { webhooks: served.nest.get(Webhooks), keyring, url: served.url }, messages);
      run.progress('the tables are filled');
      return { measured: await measure(run, served, await samplesOf(url, run.rounds(20, 100) + 1)), ratios: {} };
    } finally {
      await served.close();
      await onServer(`DROP DATABASE ${database} WITH (FORCE)`);
    }
  },
};

/** Another order for each turn, from all over the week. */
const samplesOf = (url: string, count: number): Promise<Sample[]> =>
  withClient(url, async (client) => {
    const sql = `SELECT m.subject, m.id AS message, d.lane AS endpoint FROM deliveries.webhook_messages m JOIN deliveries.deliveries d USING (id)
                  WHERE m.tenant = $1 ORDER BY md5(m.key) LIMIT $2`;
    return (await client.query<Sample>(sql, [largeCustomer, count])).rows;
  });

async function measure(run: Run, { url, nest }: ServedBench, samples: readonly Sample[]): Promise<Measurement[]> {
  const { pathname } = new URL(nest.get(WebhookPortal).link({ tenant: largeCustomer }));
  const sites = [
    { what: 'Dashboard', root: url, pagesOf: dashboardPages },
    { what: 'Portal', root: new URL(pathname, url).href, pagesOf: portalPages },
  ].map((site) => ({ ...site, times: new Map<string, number[]>() }));
  for (const [turn, sample] of samples.entries()) {
    // Some answers are cached for two seconds, so every other turn refreshes them.
    const turnEnds = sleep(1_050);
    for (const { root, pagesOf, times } of sites) {
      for (const [page, path] of Object.entries(pagesOf(sample))) {
        const took = await visit(new URL(path, root).href);
        // The first turn is a warm-up.
        if (turn > 0) times.set(page, [...(times.get(page) ?? []), took]);
      }
    }
    await turnEnds;
  }
  return sites.flatMap(({ what, times }) =>
    [...times].flatMap(([contender, all]) => {
      const [p50, p95] = [percentile(all, 50), percentile(all, 95)];
      run.progress(`${what} · ${contender}: p95 ${rounded(p95)} ms${p95 > aim ? `, above the aim of ${aim} ms` : ''}`);
      return Object.entries({ p50, p95 }).map(([figure, ms]) => ({ what, contender, figure, unit: 'ms', each: [ms] }));
    }),
  );
}
