import { retry, succeeded } from 'nest-deliveries';
import { useApp } from '../../../support/fixture';
import { until } from '../../../support/until';
import { attemptsOf, makeDue, rowOf } from '../../../support/database/rows';
import { cancel, retryFailed } from './support/operator';
import { arrived, commit, everyKeyWasLookedAt, parcels, type Receiver, receiver, unordered } from './support/parcels';
import type { DeliveriesApp } from '../../../support/deliveries-app';

describe('a delivery that waits for its retry blocks its own key and no other', () => {
  const fixture = useApp();
  const { database } = fixture;
  let app: DeliveriesApp;

  /**
   * Sends the first delivery of K1, which is rejected, and then records K2 and one without a key. Resolves when the
   * first attempt is settled.
   */
  async function refused(to: Receiver): Promise<string> {
    app = await fixture.start([to.channel]);
    const [first] = await commit(app, to, 'K1', { n: 1, script: 'refused' });
    await commit(app, to, 'K1', { n: 2 }, { n: 3 });
    await until('the first attempt is settled', async () => (await attemptsOf(database, first!)).length === 1);
    await commit(app, to, 'K2', ...parcels(3));
    await commit(app, to, undefined, ...parcels(3));
    await arrived(to, 'K2', 1, 2, 3);
    await until('the deliveries without a key have arrived', () => to.of(unordered).length === 3);
    expect(to.of('K1')).toEqual([1]);
    return first!;
  }

  it('sends 1, 1, 1, 2, 3 if the first delivery fails twice', async () => {
    const to = receiver({ retry: { first: '1h', max: '1h' } });
    to.on('refused', (_, { number }) => (number <= 2 ? retry(503) : succeeded()));
    const first = await refused(to);
    await makeDue(database, first);
    await until('the second attempt is settled', async () => (await attemptsOf(database, first)).length === 2);
    await everyKeyWasLookedAt(app, to);
    expect(to.of('K1')).toEqual([1, 1]);
    await makeDue(database, first);
    await arrived(to, 'K1', 1, 1, 1, 2, 3);
  });

  it('waits as long as Retry-After says', async () => {
    const to = receiver({ retry: { first: 10, max: 10 } });
    to.on('refused', (_, { number }) => (number === 1 ? retry(503, { retryAfter: '600' }) : succeeded()));
    const first = await refused(to);
    const { due_at: due } = await rowOf(database, first);
    const [attempt] = await database.query<{ ended_at: Date }>('SELECT ended_at FROM deliveries.delivery_attempts');
    expect(due.getTime() - attempt!.ended_at.getTime()).toBeGreaterThan(599_900);
    await everyKeyWasLookedAt(app, to);
    expect(to.of('K1')).toEqual([1]);
    await makeDue(database, first);
    await arrived(to, 'K1', 1, 1, 2, 3);
  });

  it('sends the second delivery as soon as the waiting first one is cancelled', async () => {
    const to = receiver({ retry: { first: '1h', max: '1h' } });
    to.on('refused', () => retry(503));
    const first = await refused(to);
    await cancel(app, first);
    await arrived(to, 'K1', 1, 2, 3);
    expect(await attemptsOf(database, first)).toHaveLength(1);
  });

  it('sends a failed delivery first when it is retried, even if later ones were recorded in the meantime', async () => {
    const to = receiver({ retry: { first: 1, max: 1 }, maxAttempts: 1 });
    to.on('refused', (_, { number }) => (number === 1 ? retry(503) : succeeded()));
    const first = await refused(to);
    expect(await rowOf(database, first)).toMatchObject({ status: 'failed', last_error: '503' });
    await everyKeyWasLookedAt(app, to);
    expect(to.of('K1')).toEqual([1]);
    await retryFailed(app, first);
    await arrived(to, 'K1', 1, 1, 2, 3);
  });
});
