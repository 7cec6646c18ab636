import type { Type } from '@nestjs/common';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { OperationRunner } from '../../../libs/operations/src/changing/background/operation-runner';
import { OwnDatabase } from '../../../libs/queue/src';
import { TestClock } from '../../../libs/testing/src/test-clock';
import { useApp } from '../../support/fixture';
import { type DashboardApp, startDashboardApp } from '../../support/operators/dashboard-app';
import { ServedPage } from '../../support/operators/served-page';
import { flushReports } from '../../support/reports';
import { until } from '../../support/until';
import { forgetCaches } from './kept-tables';

/** A channel and a lane, such as `letters/acme`. Without a lane, it ends with the slash. */
export type ReceiverName = `${'letters' | 'parcels' | 'partners'}/${string}`;

/** An application with three channels, whose receivers answer as a test says, and whose clock the test moves. */
export function useSeveralReceivers(providers: readonly Type[] = []) {
  const { database, keep } = useApp({ database: 'shared' });
  const isBusy = `status = 'pending' AND (claim_token IS NOT NULL OR due_at <= now()) AND NOT EXISTS (
    SELECT FROM deliveries.delivery_pauses p WHERE p.channel IN ('*', d.channel) AND p.lane IN ('', d.lane))`;
  const site = {
    database,
    app: undefined as unknown as DashboardApp,

    async open(this: void, path: string): Promise<ServedPage> {
      await flushReports(site.app.nest);
      forgetCaches(site.app.nest);
      return ServedPage.open(site.app.url + path);
    },

    /** Sends deliveries that the receiver answers with this status. */
    async send(this: void, receiver: ReceiverName, count: number, answer: 'ok' | `${number}`): Promise<string[]> {
      const [channel, lane] = receiver.split('/') as ['letters', string];
      site.app[channel].manners.set(receiver, answer);
      const drafts = Array.from({ length: count }, () => ({ destination: receiver, ...(lane && { lane }) }));
      const ids = await site.app.record(channel, drafts);
      await site.settle();
      return ids;
    },

    repairAll(): void {
      for (const channel of [site.app.letters, site.app.parcels, site.app.partners]) channel.manners.clear();
    },

    async pass(this: void, minutes: number): Promise<void> {
      await new TestClock(site.app.nest.get(OwnDatabase), 'deliveries').advance(minutes * 60_000);
    },

    /** Hurries the bulk operations that have started, and waits until they and all attempts have ended. */
    async settle(this: void): Promise<void> {
      await until('nothing runs', async () => {
        const hurried = await database.query(`
          UPDATE deliveries.delivery_operations SET next_at = now(), ends_at = now()
           WHERE ended_at IS NULL AND status <> 'starting' RETURNING id`);
        if (hurried.length > 0) return site.app.nest.get(OperationRunner).wake();
        return (await database.query(`SELECT FROM deliveries.deliveries d WHERE ${isBusy}`)).length === 0;
      });
      await flushReports(site.app.nest);
      forgetCaches(site.app.nest);
    },
  };
  beforeAll(async () => {
    const deliveries = { retry: ['1d', '1d'], logAttempts: 'none', imports: [DeliveriesCommandModule.forRoot()] };
    site.app = keep(await startDashboardApp(database.url, { providers, deliveries } as never));
  });
  return site;
}
