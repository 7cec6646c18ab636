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
  async failed({ own, id, tenant }: Customer, count: number, type = 'order.paid', hoursAgo = 0): Promise<string[]> {
    await own.disable(id);
    const ids = await this.sender.publish(tenant, type, count);
    await this.untilTried(id);
    await this.database.query(
      `UPDATE deliveries.deliveries SET settled_at = settled_at - $3 * interval '1 hour'
        WHERE lane = $1 AND 'msg_' || replace(payload->>'message', '-', '') = ANY ($2)`,
      [id, ids, hoursAgo],
    );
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
