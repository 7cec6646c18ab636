import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { NewEndpoint } from 'nest-deliveries/webhooks';
import type { BrowserContextOptions, Page } from 'playwright-core';
import { seriousFindings } from '../../support/operators/axe';
import { gate, until } from '../../support/until';
import { startTestReceiver, type TestReceiver } from '../../support/receiver';
import { backdate } from './incidents';
import type { PortalStage } from './portal-stage';
import { answering } from '../../support/webhooks/portal-visitor';

const folder = join(__dirname, '../../admin/browser/screenshots');

let tenants = 0;

/**
 * Opens every page in every state and takes a screenshot to look at.
 *
 * @returns serious findings of axe-core, pages that are wider than the screen, and small paging links
 */
export async function lookAround(stage: PortalStage, options: BrowserContextOptions, name: string): Promise<string[]> {
  mkdirSync(folder, { recursive: true });
  const tenant = `looks-${(tenants += 1)}`;
  const context = await stage.browser.context({ reducedMotion: 'reduce', ...options });
  const page = await stage.browser.page(context);
  const findings: string[] = [];
  const look = async (state: string): Promise<void> => {
    const overflow = await page.evaluate<number>('document.documentElement.scrollWidth - innerWidth');
    if (overflow > 0) findings.push(`${state}, ${name}: ${overflow} px wider than the screen`);
    for (const link of await page.locator('.card > footer a').all()) {
      const { width, height } = (await link.boundingBox())!;
      if (Math.min(width, height) < 44) findings.push(`${state}, ${name}: a paging link is too small for a finger`);
    }
    findings.push(...(await seriousFindings(page)).map((finding) => `${state}, ${name}: ${finding}`));
    await page.screenshot({ path: join(folder, `portal-${state}-${name}.png`), fullPage: true });
  };
  const root = stage.app.link({ tenant, timeZone: 'Europe/Berlin' }).replace(/endpoints$/, '');
  const open = async (state: string, path: string): Promise<void> => {
    await page.goto(root + path);
    await look(state);
  };
  await open('endpoints-empty', 'endpoints');
  await open('messages-empty', 'messages');
  await open('events', 'events');
  await open('new', 'endpoints/new?type=order.paid');
  const [good, rejecting, broken] = [await startTestReceiver(), await startTestReceiver(), await answering(500, trace)];
  await addWithMistake(page, look, good.url);
  const { working, failing, refusing, disabled, message } = await furnish(stage, tenant, good, rejecting, broken.url);
  const press = async (state: string, action: string): Promise<void> => {
    await Promise.all([page.waitForEvent('load'), page.locator(`form[action$="/${action}"] button`).last().click()]);
    await look(state);
  };
  await open('endpoints', 'endpoints');
  await open('endpoint', `endpoints/${working}?period=1h`);
  await press('endpoint-tested', 'test');
  await open('endpoint-rejecting', `endpoints/${refusing}`);
  await open('endpoint-failing', `endpoints/${failing}?failed`);
  await open('endpoint-disabled', `endpoints/${disabled}`);
  await open('edit', `endpoints/${working}/edit`);
  await open('rotate', `endpoints/${working}/rotate`);
  await open('missed', `endpoints/${failing}/missed?changed=1`);
  await open('missed-error', `endpoints/${failing}/missed?from=2026-02-31`);
  await open('missed-disabled', `endpoints/${disabled}/missed`);
  await open('missed-none', `endpoints/${working}/missed`);
  await open('messages', `messages?before=msg_${'f'.repeat(12)}7fff8${'f'.repeat(15)}`);
  await open('messages-none', 'messages?search=order.payed');
  await open('messages-error', 'messages?state=faild&from=2026-02-31');
  await open('message', `messages/${message}`);
  const { passed, open: answer } = gate();
  rejecting.answer(() => passed.then(() => 204));
  await page.goto(`${root}endpoints/${refusing}/missed`);
  await press('endpoint-recovering', 'recover');
  answer();
  await page.locator('.notice.good').waitFor();
  await look('endpoint-recovered');
  await stage.app.webhooks.of(tenant).update(disabled, { eventTypes: ['order.paid'] });
  await open('endpoint-unsubscribed', `endpoints/${disabled}?unsubscribed`);
  const [earlier] = await backdate(
    stage.database,
    stage.app.keyring,
    { tenant, ids: [message] },
    new Date('2026-01-01'),
  );
  await open('missed-blocked', `endpoints/${failing}/missed?from=2026-01-02`);
  await stage.app.webhooks.of(tenant).remove(failing);
  await open('messages-removed', 'messages');
  await open('message-removed', `messages/${earlier}`);
  for (let count = 0; count < 3; count += 1) await stage.app.webhooks.of(tenant).rotateSecret(working);
  await page.goto(`${root}endpoints/${working}/rotate`);
  await press('rotate-refused', 'rotate');
  await open('not-found', 'messages/msg_1');
  await page.goto(`${root.replace(/link\/./, 'link/x')}endpoints`);
  await look('ended');
  await page.goto(root.slice(0, -40));
  await look('cut-short');
  await context.close();
  await stage.app.webhooks.forget(tenant);
  for (const receiver of [good, rejecting, broken.server]) receiver.close();
  return findings;
}

const trace =
  '{"error":"Internal Server Error","message":"column \\"total\\" of relation \\"orders\\" does not exist"}';

/** Enters a URL that is refused, and then a correct one. */
async function addWithMistake(page: Page, look: (state: string) => Promise<void>, url: string): Promise<void> {
  await page.locator('#url').fill(url.replace('//', '//ada:secret@'));
  await page.locator('button.key').click();
  await page.getByRole('alert').waitFor();
  await look('new-error');
  await page.locator('#url').fill(url.replace('hooks', 'staging'));
  await page.getByRole('checkbox', { name: /^order\.paid/ }).uncheck();
  await page.getByRole('checkbox', { name: /^customer\.created/ }).check();
  await page.locator('button.key').click();
  await page.locator('.secret').waitFor();
  await look('secret');
}

/** Creates endpoints and messages in each state. */
async function furnish(
  { app, database }: PortalStage,
  tenant: string,
  good: TestReceiver,
  rejecting: TestReceiver,
  broken: string,
) {
  const own = app.webhooks.of(tenant);
  rejecting.answer(({ body }) => (body.includes('order.refunded') ? 400 : 204));
  const eventTypes = ['order.paid', 'order.refunded'];
  const create = async (given: NewEndpoint) => (await own.create({ eventTypes, ...given })).endpoint.id;
  const working = await create({ url: good.url, description: 'Production', headers: { 'X-Api-Key': '1' } });
  const failing = await create({ url: broken, ordered: true, headers: { 'X-Api-Key': '1' } });
  const refusing = await create({ url: rejecting.url, description: 'Accounting' });
  const disabled = await create({ url: broken, description: 'Old warehouse' });
  await own.disable(disabled);
  await own.rotateSecret(working);
  const order = { tenant, subject: 'ord_1' };
  const refund = { ...order, type: 'order.refunded', data: { orderId: 'ord_1', amount: 100 } } as const;
  const [paid] = await app.dataSource.transaction((tx) =>
    app.webhooks.publish(tx, [
      { ...order, type: 'order.paid', key: 'ord_1/paid', data: { orderId: 'ord_1', total: 4200 } },
      refund,
      refund,
    ]),
  );
  await until('attempts were made', async () => {
    const { items } = await own.endpoints();
    const labels = items.map(({ condition }) => condition.label).join();
    return labels.endsWith('working,failing,rejecting,disabled') && items[3]!.recent.failed >= 2;
  });
  await database.query(
    `UPDATE deliveries.webhook_endpoints SET disabled_reason = 'failing', disabled_at = now() - interval '1 day' WHERE id = $1`,
    [disabled],
  );
  return { working, failing, refusing, disabled, message: paid!.id! };
}
