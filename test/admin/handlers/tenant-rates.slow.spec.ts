import type { INestApplication } from '@nestjs/common';
import { DeliveryOperations } from 'nest-deliveries';
import { QueueState } from '../../../libs/operations/src/judging/situation/queue-state';
import { record, useApp } from '../../support/fixture';
import { handlerOf } from '../../support/handlers/handlers';
import { edited, editsOf, latestOnly, tenant } from '../../support/handlers/jobs';
import { ServedPage } from '../../support/operators/served-page';
import { until } from '../../support/until';
import { serve } from './application';

let app: INestApplication;
const { database } = useApp({ database: 'shared', tearDown: () => app.close() });

it('says why the deliveries of a tenant wait, and calls that planned', async () => {
  const options = { tenant, perSecondPerTenant: 1 / 3_600, lateAfter: '1d' } as const;
  const served = await serve(database, [
    handlerOf(edited, { name: 'prices', ...options }),
    handlerOf(edited, { name: 'stock', latestOnly, keys: 'shared', ...options }),
  ]);
  ({ app } = served);
  const open = (path: string) => ServedPage.open(served.url + path, 'operator=grace');
  await record(app, ...editsOf('acme', 4));
  const listed = () => database.query<{ delivery_id: string }>('SELECT * FROM deliveries.delivery_waitlists');
  await until('three of each handler wait', async () => (await listed()).length === 6);
  await database.query(`UPDATE deliveries.deliveries SET waiting_since = waiting_since - interval '1 minute'`);

  for (const { delivery_id: id } of await listed()) {
    const { text } = await open(`messages/${id}`);
    expect(text).toMatch(/This delivery waits for its tenant’s turn.*That is planned: \w+ has perSecondPerTenant/s);
    expect(text).toContain('Rate-limited');
  }
  app.get(QueueState).forget();
  const { text } = await open('now');
  expect(text).toContain('is limited to 1 run per hour for each tenant, which 1 tenant has reached');
  expect(text).toContain('at most 1/h per tenant');
  expect(await app.get(DeliveryOperations).handlers()).toMatchObject([
    { settings: { perSecondPerTenant: 1 / 3_600 } },
    { settings: { perSecondPerTenant: 1 / 3_600 } },
  ]);
});
