import type { Type } from '@nestjs/common';
import type { DeliveryEvent, DeliveryHandlerOptions, Handling } from 'nest-deliveries';
import { Client } from 'pg';
import { openTransaction } from '../../../libs/queue/src';
import type { TestOptions } from '../../support/deliveries-app';
import { handlerOf, orderPaid, useHandlers } from '../../support/handlers/handlers';
import { countStarts, leasesDecided } from '../../support/handlers/leases';

type Order = { orderId: string };

export const order = (orderId: string | number): DeliveryEvent => orderPaid({ orderId: String(orderId) });

/** Applications that lease at once. They don't poll, so a delivery runs only from memory or after a wake-up. */
export function useLeases() {
  const fixture = useHandlers();
  /** The orders for which a handler has begun. */
  const ran: string[] = [];
  afterEach(async () => {
    ran.length = 0;
    await fixture.database.query('DELETE FROM deliveries.delivery_pauses; DELETE FROM deliveries.delivery_handlers');
  });

  const handler = (
    options: Partial<DeliveryHandlerOptions<Order>> = {},
    run?: (payload: Order, handling: Handling<any>) => unknown,
  ): Type =>
    handlerOf<Order>(orderPaid, { name: 'crm', ...options }, (payload, handling) => {
      ran.push(payload.orderId);
      return run?.(payload, handling);
    });

  async function connect(url = fixture.database.url): Promise<Client> {
    const client = new Client(url).on('error', () => undefined);
    await client.connect();
    fixture.keep({ close: () => client.end() });
    return client;
  }

  async function start(providers = [handler()], options: TestOptions = {}) {
    const app = await fixture.start(providers, {
      pollInterval: '1h',
      wakeUps: true,
      leases: true,
      listen: false,
      ...options,
    });
    const decided = (): Promise<void> => leasesDecided(app.module);
    /** @returns whether the event was recorded with a lease */
    const record = async (tx: any, event: DeliveryEvent): Promise<boolean> => {
      const { deliveries } = await app.recorder.record(tx, event);
      const leased = 'SELECT FROM deliveries.deliveries WHERE id = $1 AND claim_token IS NOT NULL';
      return (await openTransaction(tx).query(leased, [deliveries[0]!.id])).length > 0;
    };
    /** The first lease on a connection is always confirmed, so this one has had it. */
    const begin = async (): Promise<Client> => {
      const tx = await connect();
      await tx.query('BEGIN');
      await app.recorder.record(tx, order('never committed'));
      await tx.query('ROLLBACK; BEGIN; SELECT pg_current_xact_id()');
      await decided();
      return tx;
    };
    await decided();
    return { ...app, decided, record, begin, starts: countStarts(app.module) };
  }

  const rows = () =>
    fixture.database.query(
      'SELECT status, attempts, crashes, claim_token IS NOT NULL AS "isLeased" FROM deliveries.deliveries ORDER BY id',
    );
  return { fixture, ran, handler, connect, start, rows };
}

export const untouched = { status: 'pending', attempts: 0, crashes: 0, isLeased: false };
export const ranOnce = { status: 'succeeded', attempts: 1, crashes: 0, isLeased: false };
