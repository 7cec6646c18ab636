// Ordering keys and dedupe keys of the calls that join TypeORM's `dataSource.transaction`.
import { DeliveryOperations, deliveryEvent } from 'nest-deliveries';
import type { EntityManager } from 'typeorm';
import { handlerOf } from '../../../../support/handlers/handlers';
import { gate, patient, until } from '../../../../support/until';
import { outcomeOf, undo, Undone } from '../support';
import { letterTo, useShops, write } from './shop';

interface Keyed {
  readonly key: string;
  readonly name: string;
  readonly once?: string;
}

const ordered = deliveryEvent<Keyed>('ordered');
const deduped = deliveryEvent<Keyed>('deduped');
const both = deliveryEvent<Keyed>('both');
const keyOf = ({ key }: Keyed) => key;
const providers = [
  handlerOf(ordered, { name: 'ordered', orderingKey: keyOf }),
  handlerOf(deduped, { name: 'deduped', dedupeKey: keyOf, recipient: ({ key }) => ({ key }) }),
  handlerOf(both, { name: 'both', orderingKey: keyOf, dedupeKey: ({ once }) => once! }),
];

const fixture = useShops();
// A call that waits for its own caller fails, instead of keeping its connections for ever.
const typeorm = { extra: { lock_timeout: patient(4_000) } };
const shop = fixture.share(() => fixture.start('TypeORM', { run: [], providers, typeorm }));

const transaction = <T>(work: (tx: EntityManager) => Promise<T>) => shop().dataSource.transaction(work);
const emit = (key: string, name: string, event = ordered) => shop().recorder.emit(event({ key, name }));
const record = (tx: EntityManager, key: string, name: string, event = ordered) =>
  shop().recorder.record(tx, event({ key, name }));

/** The names of the stored deliveries, in the order in which each key sends them. */
async function stored(): Promise<string[]> {
  const all = `SELECT payload->>'name' AS name FROM deliveries.deliveries ORDER BY payload->>'key', ordinal`;
  return (await fixture.database.query<{ name: string }>(all)).map(({ name }) => name);
}

describe('a key of an open transaction', () => {
  it.each([
    ['emit', () => emit('a', 'placed')],
    ['recorder.transaction', () => shop().recorder.transaction((tx) => record(tx, 'a', 'placed'))],
  ])('is free for recorder.outside after %s', async (_, place) => {
    const request = transaction(async () => {
      await place();
      await shop().recorder.outside(() => emit('a', 'failed'));
      await undo();
    });

    await expect(request).rejects.toThrow(Undone);
    expect(await stored()).toEqual(['failed']);
  });

  it.each([
    ['an ordering key', ordered, ['inner', 'outer'], 'inserted'],
    ['a dedupe key', deduped, ['inner'], 'duplicate'],
  ])('is free for an inner dataSource.transaction, as %s', async (_, event, names, state) => {
    const outer = await transaction(async (tx) => {
      const { deliveries } = await tx.transaction(() => emit('a', 'outer', event));
      await transaction(() => emit('a', 'inner', event));
      expect(deliveries).toMatchObject([{ state: 'deferred' }]);
      return deliveries;
    });

    expect([await stored(), outer]).toMatchObject([names, [{ state }]]);
  });

  it.each([
    ['ordering keys', ordered, 4],
    ['dedupe keys', deduped, 2],
  ])('lets two transactions emit %s in opposite orders', async (_, event, count) => {
    const emitted = { a: gate(), b: gate() };
    const emitBoth = (first: 'a' | 'b', second: 'a' | 'b') =>
      transaction(async () => {
        await emit(first, first, event);
        emitted[first].open();
        await emitted[second].passed;
        await emit(second, second, event);
      });

    const outcomes = await Promise.all([emitBoth('a', 'b'), emitBoth('b', 'a')].map(outcomeOf));

    expect(outcomes).toEqual(['resolved', 'resolved']);
    expect(await stored()).toHaveLength(count);
  });
});

describe.each([
  ['emit', () => emit('a', 'once', deduped)],
  ['sendMail', () => shop().queue.sendMail(letterTo('ada'), { dedupeKey: 'a' })],
])('a serialization failure of %s', (_, call) => {
  it.each([true, false])("is the transaction's error, and not the call's; a statement follows: %s", async (goesOn) => {
    let outcome: unknown;

    const request = shop().dataSource.transaction('REPEATABLE READ', async (tx) => {
      await write(tx, 'snapshot');
      await shop().recorder.outside<Promise<unknown>>(call);
      outcome = outcomeOf(call());
      if (!goesOn) return;
      await outcome;
      await write(tx, 'next');
    });

    await expect(request).rejects.toMatchObject({ code: '40001' });
    expect([await outcome, await fixture.count('notes')]).toEqual(['resolved', 0]);
  });
});

it("makes a deadlock over the keys of emails the transaction's error", async () => {
  const sent = { a: gate(), b: gate() };
  const send = (dedupeKey: string) => shop().queue.sendMail(letterTo('ada'), { dedupeKey });
  const sendBoth = (first: 'a' | 'b', second: 'a' | 'b') =>
    transaction(async () => {
      await send(first);
      sent[first].open();
      await sent[second].passed;
      void send(second);
    });

  const outcomes = await Promise.all([sendBoth('a', 'b'), sendBoth('b', 'a')].map(outcomeOf));

  expect(outcomes.map((outcome) => String(outcome.code ?? outcome)).toSorted()).toEqual(['40P01', 'resolved']);
});

describe('the dedupe key of an email, which is locked at once', () => {
  const send = (tx?: EntityManager) => shop().queue.sendMail(letterTo('ada'), { tx, dedupeKey: 'a' });
  const sendOutside = () => shop().recorder.outside(() => send());
  const countEmails = () => fixture.count('deliveries.queued_emails');

  it.each<[string, () => Promise<unknown>]>([
    ['recorder.outside', sendOutside],
    ['an inner transaction', () => transaction(() => send())],
    ['an inner transaction, with its tx', () => transaction(send)],
  ])('refuses a repeat that would wait for its own caller, in %s', async (_, repeat) => {
    await transaction(async (tx) => {
      await tx.transaction(() => shop().recorder.transaction(() => send()));
      await send();
      expect(await outcomeOf(repeat())).toMatchObject({ message: expect.stringMatching(/would wait for ever/) });
    });

    expect(await countEmails()).toBe(1);
  });

  it('lets a repeat wait that the transaction does not await', async () => {
    let repeat: Promise<unknown> | undefined;

    const request = transaction(async () => {
      await send();
      repeat = outcomeOf(transaction(sendOutside));
      await until('it waits', () =>
        fixture.count(`pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`),
      );
      await undo();
    });

    await expect(request).rejects.toThrow(Undone);
    expect([await repeat, await countEmails()]).toEqual(['resolved', 1]);
  });

  it('is free after the rollback of its savepoint, and is not locked by a repeat', async () => {
    await transaction(async (tx) => {
      await outcomeOf(tx.transaction(() => send().then(undo)));
      await sendOutside();
      await send();
      await sendOutside();
    });

    expect(await countEmails()).toBe(1);
  });
});

describe('beside calls with a tx', () => {
  it('keeps the order of a key, and leaves other keys free', async () => {
    await transaction(async (tx) => {
      await emit('a', 'a1');
      await emit('b', 'b2');
      expect((await record(tx, 'a', 'a2')).deliveries).toMatchObject([{ state: 'inserted' }]);
      await emit('a', 'a3');
      await shop().recorder.batch(tx, () => record(tx, 'a', 'a4').then(() => emit('a', 'a5')));
      await shop().recorder.transaction(() => emit('a', 'a6'));
      await record(tx, 'c', 'c1');
      await shop().recorder.outside(() => emit('b', 'b1'));
    });

    expect(await stored()).toEqual(['a1', 'a2', 'a3', 'a4', 'a5', 'a6', 'b1', 'b2', 'c1']);
  });

  it('lets the first of a dedupe key win, behind the earlier ones of its ordering key', async () => {
    const { recorder } = shop();

    await transaction(async (tx) => {
      await recorder.emit(both({ key: 'a', once: 'x', name: 'first' }));
      await recorder.emit(both({ key: 'a', once: 'y', name: 'second' }));
      const repeat = await recorder.record(tx, both({ key: 'b', once: 'y', name: 'repeat' }));
      expect(repeat.deliveries).toMatchObject([{ state: 'duplicate' }]);
    });

    expect(await stored()).toEqual(['first', 'second']);
  });

  it('stores exactly what no savepoint has undone', async () => {
    await transaction(async (tx) => {
      await emit('a', 'first');
      await outcomeOf(tx.transaction(() => emit('a', 'undone').then(undo)));
      await outcomeOf(tx.transaction(() => record(tx, 'a', 'undone too').then(undo)));
      await outcomeOf(shop().recorder.transaction(() => emit('a', 'also undone').then(undo)));
      void emit('a', 'last');
    });

    expect(await stored()).toEqual(['first', 'last']);
  });

  it('lets a purge find what was emitted, also after a batch', async () => {
    await transaction(async (tx) => {
      await emit('a', 'purged', deduped);
      await emit('b', 'kept', deduped);
      await shop().recorder.batch(tx, () => record(tx, 'c', 'batched'));
      await shop()
        .module.get(DeliveryOperations)
        .purge(tx, 'handlers', { recipient: { key: 'a' } });
    });

    expect(await stored()).toEqual(['kept', 'batched']);
  });

  it("stores what was emitted before the callback's own commit, also after a batch", async () => {
    const request = transaction(async (tx) => {
      await emit('a', 'committed');
      await shop().recorder.batch(tx, () => record(tx, 'b', 'batched'));
      await tx.queryRunner!.commitTransaction();
      await tx.queryRunner!.startTransaction();
      await emit('a', 'undone').then(undo);
    });

    await expect(request).rejects.toThrow(Undone);
    expect(await stored()).toEqual(['committed', 'batched']);
  });
});
