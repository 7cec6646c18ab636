import { DeliveryOperations } from 'nest-deliveries';
import { Registry } from 'prom-client';
import { maxExaminedHeads } from '../../libs/monitoring/src/backlog/due.sql';
import { addBallast, inKeysOf, retrying } from '../support/database/ballast';
import { handlerOf, orderPaid } from '../support/handlers/handlers';
import { useApp } from '../support/fixture';
import { countAgain } from '../support/monitoring/counted';
import { samplesOf } from '../support/monitoring/samples';

const { database, start } = useApp({ database: 'shared' });

it('counts only what is due, also beside more retries than are looked up as heads of keys', async () => {
  const retries = maxExaminedHeads + 1_000;
  const waitsForRetry = { ...inKeysOf('crm', 1), ...retrying, attempts: '0', payload: `'{}'` };
  const behindRetry = { ...inKeysOf('crm', 1), ordinal: `n + ${retries}` };
  await addBallast(database, waitsForRetry, 0, retries);
  await addBallast(database, behindRetry, 0, 20);
  // Due are three retries, but not what waits behind them, and four deliveries with other keys.
  await addBallast(database, { ...waitsForRetry, due_at: 'at' }, retries, retries + 3);
  await addBallast(database, behindRetry, retries, retries + 7);
  const registry = new Registry();
  const app = await start([handlerOf(orderPaid, { name: 'crm' })], {
    run: [],
    pollInterval: '1h',
    metrics: { registry },
  });

  await countAgain(app);

  expect(await samplesOf(registry)).toMatchObject({
    'deliveries_pending{channel="handlers"}': retries + 30,
    'deliveries_due{channel="handlers"}': 7,
    'deliveries_handler_due{channel="handlers",handler="crm"}': 7,
  });
  const states = await app.module.get(DeliveryOperations).channelStates();
  expect(states.find(({ channel }) => channel === 'handlers')).toMatchObject({ backlog: { due: 7 } });
});
