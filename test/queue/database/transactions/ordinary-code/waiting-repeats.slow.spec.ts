import { until } from '../../../../support/until';
import { letterTo, transactions, useShops } from './shop';

const fixture = useShops();
const waitingForKey = `pg_stat_activity WHERE datname = current_database() AND wait_event = 'transactionid'`;

it.each(['$transaction', '$transaction beside nestjs-cls'] as const)(
  "in %s, the holder of an email's key can queue another email while two repeats wait for that key",
  async (kind) => {
    const { stack, open } = transactions[kind];
    const shop = await fixture.start(stack, { run: [], standaloneCalls: 'direct' });
    const sendAlone = (to: string, options = {}) =>
      shop.recorder.outside(() => shop.queue.sendMail(letterTo(to), options));
    let repeats: Promise<{ deliveries: readonly object[] }>[] = [];

    await open(shop, async (tx) => {
      await shop.queue.sendMail(letterTo('ada'), { tx, dedupeKey: 'receipt/1' });
      repeats = [1, 2].map(() => sendAlone('ada', { dedupeKey: 'receipt/1' }));
      await until('both repeats wait', async () => (await fixture.count(waitingForKey)) === 2);
      let isQueued = false;
      void sendAlone('bob').then(() => (isQueued = true));
      await until('the other email is queued', () => isQueued);
    });

    const duplicate = { deliveries: [{ state: 'duplicate' }] };
    expect(await Promise.all(repeats)).toMatchObject([duplicate, duplicate]);
    expect(await fixture.count('deliveries.queued_emails')).toBe(2);
  },
);
