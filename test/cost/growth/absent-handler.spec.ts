import { handlerOf, orderPaid, useStage } from '../../handlers/support';
import { until } from '../../support/until';
import { addBallast, inKeysOf } from './support/ballast';

const stage = useStage();

it('old deliveries of a handler that no process has expire, wherever their keys are among newer ones', async () => {
  const longAgo = `now() - interval '1 year'`;
  await addBallast(stage.database, inKeysOf('away', 1), 0, 60);
  await addBallast(stage.database, { ...inKeysOf('away', 1), waiting_since: longAgo, due_at: longAgo }, 60, 65);
  await stage.start([handlerOf(orderPaid, { name: 'here' })]);
  const expired = async (): Promise<number> =>
    (await stage.deliveries()).filter(({ error }) => error === 'expired').length;
  await until('the old ones have expired', async () => (await expired()) === 5);
  expect((await stage.deliveries()).filter(({ attempts }) => attempts === 0)).toHaveLength(60);
});
