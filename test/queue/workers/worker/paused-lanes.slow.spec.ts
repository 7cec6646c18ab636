// A scan claims ahead only for lanes that `paused_lanes` leaves out.
import { Client } from 'pg';
import { useApp } from '../../../support/fixture';
import { until } from '../../../support/until';

const fixture = useApp({});
const { database } = fixture;

const pausedLanes = async (channel: string): Promise<string[]> =>
  (await database.query<{ lanes: string[] }>('SELECT deliveries.paused_lanes($1) AS lanes', [channel]))[0]!.lanes;

it.each(['handlers', 'email.handlers'])('a pause of %s closes all lanes before it commits', async (channel) => {
  const app = await fixture.start([], { workers: 0 });
  await database.query(
    `INSERT INTO deliveries.deliveries (id, event_id, channel, destination, payload, status, due_at, created_at, settled_at)
     VALUES (gen_random_uuid(), gen_random_uuid(), $1, 'crm (order_paid)', '{}', 'succeeded', now(), now(), now())`,
    [channel],
  );
  // The pause can't commit while the trigger of its audit event waits.
  const blocker = new Client(database.url);
  await blocker.connect();
  fixture.onCleanup(() => blocker.end());
  await blocker.query(`
    CREATE FUNCTION wait_for_test() RETURNS trigger LANGUAGE plpgsql
      AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NEW; END';
    CREATE TRIGGER wait_for_test AFTER INSERT ON deliveries.events FOR EACH ROW EXECUTE FUNCTION wait_for_test();
    SELECT pg_advisory_lock(1)`);

  const paused = app.operations.pause({ channel }, { actor: 'operator' });
  await until('the pause is announced', async () => (await pausedLanes('webhooks')).includes(''));
  await blocker.query('SELECT pg_advisory_unlock(1)');
  await paused;

  expect(await pausedLanes(channel)).toEqual(['']);
  expect(await pausedLanes('webhooks')).toEqual([]);
});
