import type { Site } from '../../../support/forms/site';
import type { RunningShop } from './running-shop';

const handle = 'checked';
const handles = `('${handle}', 'other')`;

/** The handlers that forms start. They are paused, so that their deliveries count the requests. */
const startedHandlers = ['rush', 'order-export'];

const resetSql = `
DELETE FROM sessions WHERE account_id IN (SELECT id FROM accounts WHERE handle IN ${handles});
DELETE FROM accounts WHERE handle IN ${handles};
DELETE FROM deliveries.event_schedules;
DELETE FROM deliveries.deliveries WHERE lane IN ('${startedHandlers.join("', '")}')`;

/** Reads what forms can change. $1 the trial's start · $2 the handlers that forms start */
const stateSql = `
SELECT (SELECT jsonb_object_agg(a.handle, jsonb_build_object(
          'wantsAnnouncements', a.announcements_by_email,
          'addresses', (SELECT jsonb_object_agg(email, verified_at IS NOT NULL) FROM addresses WHERE account_id = a.id),
          'passkeys', (SELECT jsonb_agg(name ORDER BY name) FROM passkeys WHERE account_id = a.id),
          'sessions', (SELECT count(*) FROM sessions WHERE account_id = a.id),
          'emails', (SELECT jsonb_agg(subject ORDER BY subject) FROM shop_emails WHERE account_id = a.id::text),
          'tokens', (SELECT count(*) FROM shop_logout_tokens WHERE claims->>'sub' = a.id::text)))
          FROM accounts a WHERE a.handle IN ${handles}) AS accounts,
       (SELECT coalesce(jsonb_object_agg(tenant, true), '{}') FROM shop_outages) AS outages,
       (SELECT jsonb_agg(lane ORDER BY lane) FROM deliveries.deliveries WHERE status = 'pending' AND lane = ANY($2)) AS jobs,
       (SELECT coalesce(jsonb_object_agg(key, true), '{}') FROM deliveries.event_schedules) AS reports,
       (SELECT count(*) FROM orders WHERE placed_at > $1) AS orders`;

/** Describes the shop and its accounts for `checkForms`. */
export async function shopSite(shop: RunningShop): Promise<Site> {
  // Without `checkout`, the simulated customers place no orders.
  for (const lane of [...startedHandlers, 'checkout']) {
    await shop.operations.pause({ channel: 'handlers', lane }, { actor: 'test' });
  }
  let startedAt = new Date();
  return {
    async start() {
      await shop.database.query(resetSql);
      await shop.outages.breakDown('hooli');
      await shop.outages.bringBack('acme');
      startedAt = new Date();
      return { urls: [`${shop.url}/account`, shop.url] };
    },
    state: async () => (await shop.database.query(stateSql, [startedAt, startedHandlers]))[0],
    settle: () => shop.settle(),
    // The dashboard and the portal have their own checks. The mailbox has the emails of earlier trials.
    includes: ({ pathname }) => !/^\/(admin|api|shop\/webhooks|shop\/mail$)/.test(pathname),
    // The forms for the reports of all stores are alike.
    isTried: ({ action }) => !/^\/shop\/reports\/(?!acme$)/.test(action.pathname),
    // The two tabs enter different addresses.
    isRightRefusal: ({ form }) => form.action.pathname === '/account/address',
    fill({ name }, { action }, tab) {
      const who = tab === 'checked' ? handle : 'other';
      const domain = action.pathname === '/account' ? 'example.com' : 'changed.example';
      return { handle: who, email: `${who}@${domain}` }[name];
    },
  };
}
