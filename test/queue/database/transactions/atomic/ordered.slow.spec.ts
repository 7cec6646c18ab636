// Random transactions that each client opens itself, so that no batch holds their ordered deliveries back. Several run at
// once, and compete for the same keys. TEST_SEED chooses other transactions.
import { deliveryEvent, type DeliveryEvent } from 'nest-deliveries';
import { useApp } from '../../../../support/fixture';
import { isLongRun } from '../../../../support/long-run';
import { Random } from '../../../../support/random';
import { Letters } from '../../../../support/channels/letters';
import { openers } from '../../../../support/clients/clients';
import type { OpenClient } from '../../../../support/clients/table';
import { firstSeed } from './support/searcher';

const connections = 3;
const transactionsPerConnection = isLongRun ? 100 : 8;
/** In the order in which they are locked. */
const keys = [`a ? $1 ' " \\`, 'b', 'c 👍'];
/** Up to 20 deliveries take their ordinals with the insert, and more take them before it. */
const callSizes = [1, 1, 1, 2, 5, 20, 21];

interface Planned {
  readonly text: string;
  readonly key: string | null;
}

const plain = deliveryEvent<Planned[]>('plain');
const named = deliveryEvent<Planned[]>('named', { subject: ([first]) => first!.text });

class Undone extends Error {}

async function expectRollback(transaction: Promise<unknown>): Promise<void> {
  await expect(transaction).rejects.toThrow(Undone);
}

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const app = fixture.share(async () => {
  const started = await fixture.start([Letters], { run: [] });
  started.module.get(Letters).fanOut = ({ payload }) =>
    (payload as Planned[]).map(({ text, key }) => ({
      destination: 'a person',
      payload: { text },
      ...(key !== null && { orderingKey: key }),
    }));
  // A deferred trigger notes the order of the commits, independently of the ordinals.
  await database.query(`
    CREATE TABLE commits (position bigserial PRIMARY KEY, id uuid NOT NULL);
    CREATE FUNCTION note_commit() RETURNS trigger LANGUAGE plpgsql AS
      'BEGIN INSERT INTO public.commits (id) VALUES (NEW.id); RETURN NULL; END';
    CREATE CONSTRAINT TRIGGER note_commit AFTER INSERT ON deliveries.deliveries
      INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note_commit()`);
  return started;
});

afterEach(() => database.truncate('deliveries.deliveries, deliveries.events, deliveries.delivery_orderings, commits'));

/** Runs a transaction with up to three calls, and returns what it has committed, in the order of its calls. */
async function runTransaction(client: OpenClient, random: Random, name: string): Promise<Planned[]> {
  const kept: Planned[] = [];
  let count = 0;
  // A call only uses the keys from the last one that is locked, because transactions would otherwise deadlock.
  let lockedIndex = 0;
  const plan = (): Planned[] => {
    const allowed = keys.slice(lockedIndex);
    const planned = Array.from({ length: random.pick(callSizes) }, () => ({
      text: `${name}.${(count += 1)} ? $1 ' " \\ 👍`,
      key: random.chance(0.15) ? null : random.pick(allowed),
    }));
    lockedIndex = Math.max(lockedIndex, ...planned.map(({ key }) => keys.indexOf(key ?? '')));
    return planned;
  };
  const record = (tx: any, planned: Planned[]): Promise<unknown> => {
    const lists = random.chance(0.3) ? planned.map((one) => [one]) : [planned];
    const events: DeliveryEvent[] = lists.map((list) => random.pick([plain, named])(list));
    return app().recorder.record(tx, events);
  };

  const isUndone = random.chance(0.25);
  let floating: Promise<unknown> | undefined;
  const ended = client.transaction(async (tx) => {
    for (let calls = 1 + random.below(3); calls > 0; calls -= 1) {
      const planned = plan();
      if (client.nested && random.chance(0.2)) {
        const undone = client.nested(tx, (inner) => record(inner, planned).then(() => Promise.reject(new Undone())));
        await expectRollback(undone);
      } else {
        await record(tx, planned);
        kept.push(...planned);
      }
    }
    if (!isUndone) return;
    // The transaction doesn't wait for this call, whose statement may therefore come after the rollback.
    floating = record(tx, plan()).catch(() => undefined);
    throw new Undone();
  });
  await (isUndone ? expectRollback(ended) : ended);
  await floating;
  return isUndone ? [] : kept;
}

it.each(Object.entries(openers(require)))(
  'stores exactly what committed, and numbers each key in commit order, with %s',
  async (name, open) => {
    const committed: Planned[][] = [];
    const runOnConnection = async (connection: number): Promise<void> => {
      const client = fixture.keep(await open(database.url));
      const random = new Random(`${firstSeed} ${name} ${connection}`);
      for (let n = 0; n < transactionsPerConnection; n += 1) {
        committed.push(await runTransaction(client, random, `${connection}.${n}`));
      }
    };
    await Promise.all(Array.from({ length: connections }, (_, connection) => runOnConnection(connection)));

    const rows = await database.query<Planned & { step: number | null; isLater: boolean | null }>(`
      SELECT d.payload->>'text' AS text, d.ordering_key AS key, (d.ordinal - lag(d.ordinal) OVER key)::integer AS step,
             d.created_at >= lag(d.created_at) OVER key AS "isLater"
        FROM commits c JOIN deliveries.deliveries d USING (id)
      WINDOW key AS (PARTITION BY d.ordering_key ORDER BY c.position)
       ORDER BY c.position`);
    const stored = rows.map(({ text, key }) => ({ text, key }));
    expect(stored).toHaveLength(committed.flat().length);
    for (const planned of committed) {
      expect(stored.filter(({ text }) => planned.some((each) => each.text === text))).toEqual(planned);
    }
    for (const key of keys) {
      const [, ...later] = rows.filter((row) => row.key === key);
      expect(later).not.toEqual([]);
      // A gap would show that a statement has taken ordinals outside its transaction.
      expect(later.filter(({ step, isLater }) => step !== 1 || !isLater)).toEqual([]);
    }
    const mismatches = await database.query(`
      SELECT FROM deliveries.events e FULL JOIN deliveries.deliveries d ON d.event_id = e.id
       WHERE (d.id = ANY (e.delivery_ids) AND (d.ordinal IS NULL) = (d.ordering_key IS NULL)) IS NOT TRUE`);
    expect(mismatches).toEqual([]);
  },
);
