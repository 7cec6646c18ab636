import { currentVersion } from 'nest-deliveries/migrations';
import { setTimeout as delay } from 'node:timers/promises';
import { startMailSink } from '../../support/mail-sink';
import { createTestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import {
  backOffice,
  createOrdered,
  effectsTable,
  ofEvents,
  ofInbox,
  senders,
  type Note,
  submit,
  unordered,
} from '../support/back-office';
import { lastRelease } from '../../support/releases/checkout';
import type { Secrets } from '../support/fixture';
import { startReceiver } from '../support/receiver';
import { apiOf } from '../support/release-api';
import type { StartOld } from '../../support/releases/release-process';
import { keyringOf, patient, startShop } from '../support/shop';
import { verifiedWebhook } from '../support/verify';

type Submit = (note: Note) => Promise<string[]>;

export function testBackOffice(start: StartOld): void {
  const cleanUps: (() => unknown)[] = [];
  afterEach(async () => {
    for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp();
  });

  /** An empty database, its receivers, and ways to start either release on it. */
  async function setUp() {
    const database = await createTestDatabase({ empty: true });
    const [receiver, mail] = [await startReceiver(), await startMailSink()];
    cleanUps.push(
      () => database.drop(),
      receiver.close,
      () => mail.close(),
    );
    await database.query(effectsTable);

    async function startOld(workers: number) {
      const args = [database.url, String(receiver.port), mail.url, String(workers)];
      const { pid, ask, stop } = await start('back-office.hosted', args);
      cleanUps.push(stop);
      return { pid, stop, submit: (note: Note) => ask<string[]>(note), createOrdered: () => ask<Secrets>('endpoint') };
    }

    async function startNew(workers: number) {
      const features = {
        smtpUrl: mail.url,
        keyring: keyringOf('newer'),
        receive: senders,
        ...apiOf(lastRelease).options(),
      };
      const shop = await startShop(database.url, { migrate: true, workers, ...patient }, backOffice(), features);
      let closed: Promise<void> | undefined;
      const stop = () => (closed ??= shop.module.close());
      cleanUps.push(stop);
      return { shop, stop, submit: (note: Note) => submit(shop, note) };
    }

    /**
     * Waits until all is sent, and checks that each handler and the endpoint got these texts once and in order. Returns
     * the processes that ran them.
     */
    async function expectArrived(texts: string[], secrets: Secrets): Promise<number[]> {
      const open = `SELECT FROM deliveries.deliveries WHERE status <> 'succeeded'`;
      await until('all have succeeded', async () => (await database.query(open)).length === 0, 60_000);
      const effects = await database.query<{ receiver: string; content: string; pid: number }>(
        'WITH taken AS (DELETE FROM effects RETURNING *) SELECT * FROM taken ORDER BY nth',
      );
      for (const to of [...ofEvents, ...ofInbox]) {
        const got = effects.filter((effect) => effect.receiver === to).map(({ content }) => content);
        const comparable = (list: string[]) => (unordered.includes(to) ? list.toSorted() : list);
        expect({ [to]: comparable(got) }).toEqual({ [to]: comparable(texts) });
      }
      const webhooks = receiver.requests.splice(0).map((request) => verifiedWebhook(request, [secrets]));
      expect(webhooks.map(({ content }) => JSON.parse(content).text)).toEqual(texts);
      return [...new Set(effects.map(({ pid }) => pid))];
    }

    const version = async () => (await database.query('SELECT max(version) FROM deliveries.schema_migrations'))[0]!.max;

    return { startOld, startNew, expectArrived, version };
  }

  it('both run what either has recorded or stored', async () => {
    const { startOld, startNew, expectArrived } = await setUp();

    /** The two take turns with notes of one key, and each repeats those of the other. */
    async function exchange(key: string, count: number, older: Submit, newer: Submit): Promise<number[]> {
      const texts = Array.from({ length: count }, (_, nth) => `${key} ${nth}`);
      for (const [nth, text] of texts.entries()) {
        const [first, second] = nth % 2 === 0 ? [older, newer] : [newer, older];
        expect(await first({ key, text })).toEqual(['stored', 'stored', 'stored']);
        expect(await second({ key, text })).toEqual(['duplicate', 'duplicate', 'duplicate']);
      }
      return expectArrived(texts, secrets);
    }

    const old = await startOld(2);
    const recording = await startNew(0);
    const secrets = await createOrdered(recording.shop, 'ordered');
    expect(await exchange('old sends', 4, old.submit, recording.submit)).toEqual([old.pid]);
    await recording.stop();
    await old.stop();

    const [sending, oldRecording] = [await startNew(2), await startOld(0)];
    expect(await exchange('new sends', 4, oldRecording.submit, sending.submit)).toEqual([process.pid]);
  });

  it('under traffic, an upgrade and a rollback lose, double and reorder nothing', async () => {
    const { startOld, startNew, expectArrived, version } = await setUp();
    const old = await startOld(2);
    const secrets = await old.createOrdered();
    expect(await version()).toBeLessThan(currentVersion);

    // Like a load balancer, this sends each note to the next of the processes that serve.
    let serving: Submit[] = [old.submit];
    const texts: string[] = [];
    const traffic = (async () => {
      while (serving.length > 0) {
        const text = `note ${texts.length}`;
        await serving[texts.length % serving.length]!({ key: 'all', text });
        texts.push(text);
        await delay(50);
      }
    })();
    cleanUps.push(() => ((serving = []), traffic));
    /** Returns when only these processes have served the last notes. */
    async function serveWith(...processes: { submit: Submit }[]): Promise<void> {
      serving = processes.map((each) => each.submit);
      const count = texts.length + 5;
      await Promise.race([traffic, until('further notes are stored', () => texts.length >= count, 60_000)]);
    }

    await serveWith(old);
    const today = await startNew(2);
    expect(await version()).toBe(currentVersion);
    await serveWith(old, today);
    await serveWith(today);
    await old.stop();
    await serveWith(today);

    const rolledBack = await startOld(2);
    await serveWith(rolledBack, today);
    await serveWith(rolledBack);
    await today.stop();
    await serveWith(rolledBack);
    serving = [];
    await traffic;

    expect(new Set(await expectArrived(texts, secrets))).toEqual(new Set([old.pid, process.pid]));
  });
}
