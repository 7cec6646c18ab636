import { WebhookKeyring } from 'nest-deliveries/webhooks';
import { v7 as uuidv7 } from 'uuid';
import { messageIdOf, uuidOf } from '../../../libs/webhooks/src/core/sign/values';
import { openBody, sealBody } from '../../../libs/webhooks/src/endpoints/message/body';
import type { TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import type { Seen } from '../../support/webhooks/portal-visitor';
import type { Customer, SenderApp } from '../../support/webhooks/sender-app';

/** Leaves missed messages at the endpoints of an application with workers, in which a failed message waits an hour. */
export class Incidents {
  constructor(
    private readonly sender: SenderApp,
    private readonly database: TestDatabase,
  ) {}

  /** Publishes messages while the endpoint is disabled, and enables it again. */
  async failed({ own, id, tenant }: Customer, count: number, type = 'order.paid'): Promise<string[]> {
    await own.disable(id);
    const ids = await this.sender.publish(tenant, type, count);
    await this.untilTried(id);
    await own.enable(id);
    await this.untilTried(id);
    return ids;
  }

  /** Publishes messages that the receiver answers with this status. It keeps doing so for their type. */
  async waiting(
    { id, tenant, receiver }: Customer,
    count: number,
    type = 'order.paid',
    status = 400,
  ): Promise<string[]> {
    receiver.answer(({ body }) => (body.includes(type) ? status : 204));
    const ids = await this.sender.publish(tenant, type, count);
    await this.untilTried(id);
    return ids;
  }

  backdate({ tenant }: Customer, ids: readonly string[], at: Date): Promise<string[]> {
    return backdate(this.database, this.sender.app.get(WebhookKeyring), { tenant, ids }, at);
  }

  /** Waits until no message of an endpoint is due or in flight. It ends the holds that failures in a row cause. */
  async untilTried(endpointId: string): Promise<void> {
    await until('all messages were tried', async () => {
      await this.database.query(
        'UPDATE deliveries.delivery_lanes SET held_until = now(), look_at = now() WHERE lane = $1 AND held_until > now()',
        [endpointId],
      );
      const untried = await this.database.query(
        `SELECT FROM deliveries.deliveries WHERE lane = $1 AND status = 'pending' AND due_at < now() + interval '30 min'`,
        [endpointId],
      );
      return untried.length === 0;
    });
  }
}

/** Makes messages that aren't being sent look as if they had been published at a time. Returns their new ids. */
export async function backdate(
  database: TestDatabase,
  keyring: WebhookKeyring,
  { tenant, ids }: { tenant: string; ids: readonly string[] },
  at: Date,
): Promise<string[]> {
  const newIds: string[] = [];
  for (const id of ids.map(uuidOf)) {
    const newId = uuidv7({ msecs: at.getTime() });
    const [row] = await database.query<{ body: Buffer }>('SELECT body FROM deliveries.webhook_messages WHERE id = $1', [
      id,
    ]);
    await database.query(
      `WITH message AS (UPDATE deliveries.webhook_messages SET id = $2, body = $3 WHERE id = $1 RETURNING deliveries)
       UPDATE deliveries.deliveries d SET payload = jsonb_set(d.payload, '{message}', to_jsonb($2::uuid))
         FROM message WHERE d.id = ANY (message.deliveries)`,
      [id, newId, sealBody(keyring, tenant, newId, openBody(keyring, tenant, id, row!.body))],
    );
    newIds.push(messageIdOf(newId));
  }
  return newIds.toSorted();
}

/** Lets the receiver accept everything, and forgets what it got so far. */
export function repair({ receiver }: Pick<Customer, 'receiver'>): void {
  receiver.answer(() => 204);
  receiver.arrivals.length = 0;
}

/** Reloads a page as the browser would, until it has its result. */
export const settled = (page: Seen): Promise<Seen> =>
  until('the page has its result', async () => {
    const now = await page.reload();
    return !now.reloads && now;
  });

/** The ids of the messages that a list shows, on all its pages, sorted. */
export async function listedIds(page: Seen): Promise<string[]> {
  const ids = page.rows('Messages').map((row) => /msg_\w+/.exec(row)![0]);
  const older = />Older</.test(page.html) ? await listedIds(await page.follow('Older')) : [];
  return [...ids, ...older].toSorted();
}

/** The value of a time field in UTC, some hours ago. */
export const hoursAgo = (hours: number): string => new Date(Date.now() - hours * 3_600_000).toISOString().slice(0, 16);
