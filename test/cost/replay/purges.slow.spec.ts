// Each replayed event is checked against the purges that came after it, through an index.
import { deliveryEvent } from 'nest-deliveries';
import { useApp } from '../../support/fixture';
import { handlerOf } from '../../support/handlers/handlers';
import { isLongRun } from '../../support/long-run';
import { until } from '../../support/until';
import { watchSteps } from '../growth/support/reads';

const fixture = useApp();
const { database } = fixture;
const signedUp = deliveryEvent<{ id: number }>('signed_up');
const eventCount = 50;

it('a replay reads as few purges after many as after some, even if all share a value', async () => {
  const stepsOf = await watchSteps(database);
  const ran: number[] = [];
  const recipient = ({ id }: { id: number }) => ({ type: 'user', id, groups: ['a', 'b'] });
  const handler = handlerOf(signedUp, { name: 'crm', recipient }, ({ id }) => void ran.push(id));
  const api = await fixture.start([handlerOf(signedUp, { name: 'welcome' })], { workers: 0, runsOperations: false });
  await api.recorder.emit(Array.from({ length: eventCount }, (_, id) => signedUp({ id })));
  for (const person of [{ type: 'user', id: 1 }, { id: 2 }, { id: 3, groups: ['b'] }, { type: 'admin', id: 4 }]) {
    await api.recorder.transaction((tx) => api.operations.purge(tx, 'handlers', { recipient: person }));
  }
  const { operations } = await fixture.start([handler]);

  /** Notes the purges of other users, and returns how many purges a replay then reads. */
  async function readAfter(from: number, to: number): Promise<number> {
    await database.query(`
      SELECT deliveries.note_purge('handlers', jsonb_build_object('type', 'user', 'id', 1000 + n))
        FROM generate_series(${from}, ${to - 1}) n`);
    ran.length = 0;
    const steps = await stepsOf(async () => {
      await operations.replay({ handler: 'crm', again: true }, { actor: 'ada' });
      await until('the replay has run', async () => {
        const { count } = await operations.count({ handler: 'crm', status: 'pending' });
        return count === 0 && ran.length >= eventCount - 3;
      });
    });
    expect(ran.filter((id) => id < 5).toSorted((a, b) => a - b)).toEqual([0, 4]);
    return steps.filter(({ step }) => step.includes('delivery_purges')).reduce((sum, { rows }) => sum + rows, 0);
  }

  const some = await readAfter(0, 100);
  const many = await readAfter(100, isLongRun ? 10_000 : 1_000);

  expect(many).toBeLessThan(some + eventCount);
  expect(many).toBeLessThan(10 * eventCount);
});
