import { randomBytes } from 'node:crypto';
import { Client } from 'pg';
import { grantsOf } from '../support/documented-grants';
import { useApp } from '../support/fixture';
import { tablesContaining } from '../support/tables-containing';
import { checkout } from '../support/releases/checkout';
import { type Clicked, start } from './support/exports.hosted';
import { migrateTo } from './support/neighbours';
import { useRelease } from '../support/releases/release-process';

/** Gives the tests of a block today's application, and roles with the rights that the manual of 1.7.0 lists. */
function useExports(options?: { empty: true }) {
  const fixture = useApp(options);
  const { database } = fixture;

  async function startToday(workers: number, role?: string) {
    const url = Object.assign(new URL(database.url), role && { username: role, password: 'test' }).href;
    const today = await start(['today', url, String(workers)]);
    fixture.onCleanup(() => today.stop());
    return today;
  }

  async function createRole(documented: string, blocks: string[]): Promise<string> {
    const role = `${documented}_${randomBytes(4).toString('hex')}`;
    const grants = blocks.flatMap((block) => grantsOf(block, documented, role, checkout('1.7.0')));
    await database.query(`CREATE ROLE ${role} LOGIN PASSWORD 'test' NOINHERIT; ${grants.join(';')}`);
    fixture.onCleanup(() => database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
    return role;
  }

  /** Checks that an application with this role can follow and purge the repeats of `ada`. */
  async function expectReadsAndPurges(role: string, [first, ...repeats]: Clicked[]): Promise<void> {
    const { operations, purge } = await startToday(1, role);
    for (const { eventId } of repeats) {
      const status = await operations.waitFor(eventId, 'export', { timeout: '1m' });
      expect(status).toMatchObject({ id: first!.deliveryId, status: 'succeeded' });
      expect(await operations.eventProgress(eventId, 'export')).toMatchObject({ hasEnded: true, deleted: 0 });
      expect((await operations.story(eventId)).entries).toMatchObject([{ repeats: [{ firstDeliveryId: status.id }] }]);
    }
    expect(await purge('ada')).toBe(1);
    expect(await tablesContaining(database, ofAda.note)).toEqual([]);
  }

  return { fixture, database, startToday, createRole, expectReadsAndPurges };
}

const ofAda = { key: 'a', person: 'ada', note: 'MARKER-OF-ADA' };
const clicksOfAda = [ofAda, ofAda, { ...ofAda, isBatched: true }];

describe('beside a process of 1.7.0', () => {
  const { fixture, database, startToday } = useExports();
  const startInOld = useRelease('1.7.0');

  async function startBoth(workers: number) {
    const old = await startInOld('exports.hosted.ts', [database.url, String(workers)]);
    fixture.onCleanup(() => old.stop());
    return { old, today: await startToday(workers) };
  }

  it('each key runs once, whichever release records first', async () => {
    const { old, today } = await startBoth(1);
    const keys = Array.from({ length: 10 }, (_, n) => String(n));
    for (const [n, key] of keys.entries()) {
      const click = { key, isBatched: n % 2 === 0 };
      const both = await Promise.all([old.ask<Clicked>(click), today.click(click)]);
      expect(both.map(({ state }) => state).toSorted()).toEqual(['duplicate', 'inserted']);
    }

    await fixture.ended();
    const exported = [...(await old.ask<string[]>('exported')), ...((await today.answer('exported')) as string[])];
    expect(exported.toSorted()).toEqual(keys);
  });

  it("today's repeats follow its delivery, and it takes them for handled and not for deleted", async () => {
    const { old, today } = await startBoth(1);
    const first = await old.ask<Clicked>({ key: 'a' });
    for (const isBatched of [false, true]) {
      const { eventId } = await today.click({ key: 'a', isBatched });
      const status = await today.operations.waitFor(eventId, 'export', { timeout: '1m' });
      expect(status).toMatchObject({ id: first.deliveryId, status: 'succeeded' });
      expect(await old.ask({ progressOf: eventId })).toMatchObject({ deleted: 0 });
    }
    expect(await old.ask('previewReplay')).toMatchObject({ skipped: { handled: 3, unknown: 0 } });
  });

  it('its repeats are read without their first delivery, which it does not store', async () => {
    const { old, today } = await startBoth(1);
    await today.click({ key: 'a' });
    await fixture.ended();
    const { eventId } = await old.ask<Clicked>({ key: 'a' });
    const batched = await old.ask<Clicked>({ key: 'a', isBatched: true });
    const { operations } = today;

    await expect(operations.waitFor(eventId, 'export', { timeout: 0 })).rejects.toThrow('repeated a dedupeKey');
    expect((await operations.story(eventId)).entries).toMatchObject([
      { deleted: 0, repeats: [{ name: 'export', firstDeliveryId: null }] },
    ]);
    for (const progressOf of [eventId, batched.eventId]) {
      expect(await today.answer({ progressOf })).toEqual(await old.ask({ progressOf }));
    }
    expect((await operations.story(batched.eventId)).entries).toMatchObject([{ deleted: 1 }]);
    expect(await operations.previewReplay({ handler: 'export' })).toMatchObject({ skipped: { handled: 3 } });
  });

  it.each([false, true])(
    'no call sends more statements, and one without a key the same (batch: %s)',
    async (isBatched) => {
      const { old, today } = await startBoth(0);
      const statementsOf = async (oldKey: string | null, key: string | null) => ({
        before: (await old.ask<Clicked>({ key: oldKey, isBatched })).statements,
        now: (await today.click({ key, isBatched })).statements,
      });

      const unkeyed = await statementsOf(null, null);
      expect(unkeyed.before.length).toBeGreaterThan(1);
      expect(unkeyed.now).toEqual(unkeyed.before);
      for (const kind of ['first', 'repeat']) {
        const { before, now } = await statementsOf('a', 'b');
        expect([kind, now.length]).toEqual([kind, before.length]);
      }
    },
  );
});

describe('with the rights of 1.7.0', () => {
  const { database, startToday, createRole, expectReadsAndPurges } = useExports();

  it.each(['as its login', 'behind SET ROLE'])('a role that only records stores repeats %s', async (how) => {
    const web = await createRole('web', ['rights-of-recording', 'rights-of-comparing']);
    const gateway = await createRole('gateway', []);
    await database.query(`GRANT ${web} TO ${gateway}; GRANT USAGE ON SCHEMA deliveries TO ${gateway};
      GRANT SELECT ON deliveries.schema_migrations TO ${gateway}`);
    const isSwitching = how === 'behind SET ROLE';
    const { click } = await startToday(0, isSwitching ? gateway : web);

    const clicked: Clicked[] = [];
    for (const each of clicksOfAda) clicked.push(await click({ ...each, ...(isSwitching && { role: web }) }));

    expect(clicked.map(({ state }) => state)).toEqual(['inserted', 'duplicate', 'duplicate']);
    await expectReadsAndPurges(await createRole('application', ['rights']), clicked);
  });
});

describe('if the owner revokes EXECUTE from PUBLIC by default', () => {
  const { fixture, database, startToday, createRole, expectReadsAndPurges } = useExports({ empty: true });

  it('the roles that may call the functions of 1.7.0 can use those for repeats, which refuse other roles', async () => {
    const owner = new Client(database.url);
    await owner.connect();
    fixture.onCleanup(() => owner.end());
    await owner.query('ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC');
    await migrateTo(owner, 56);
    const [role, other] = [await createRole('application', ['rights']), await createRole('other', [])];
    await database.query(`GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA deliveries TO ${role}`);
    await migrateTo(owner);

    const { click } = await startToday(0, role);
    const clicked: Clicked[] = [];
    for (const each of clicksOfAda) clicked.push(await click(each));

    const [repeat] = await database.query('SELECT event_id FROM deliveries.delivery_repeats');
    await database.query(`GRANT USAGE ON SCHEMA deliveries TO ${other}`);
    await owner.query(`SET ROLE ${other}`);
    const callAsOther = (call: string, values?: unknown[]) => owner.query(`SELECT * FROM deliveries.${call}`, values);
    expect((await callAsOther('repeats_of($1)', [repeat!.event_id])).rows).toEqual([]);
    await expect(callAsOther(`record_repeats('[]', false)`)).rejects.toMatchObject({ code: '42501' });
    await expect(callAsOther(`purge_repeats('handlers', '{}')`)).rejects.toMatchObject({ code: '42501' });
    await expectReadsAndPurges(role, clicked);
  });
});
