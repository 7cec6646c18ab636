import { currentVersion } from 'nest-deliveries/migrations';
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

  it('both run what either has recorded or stored', async () => {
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
      return { pid, stop, submit: (note: Note) => ask<string[]>(note) };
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
     * The two take turns with notes of one key, and each repeats those of the other. Returns the processes that ran
     * them.
     */
    async function exchange(key: string, count: number, older: Submit, newer: Submit): Promise<number[]> {
      const texts = Array.from({ length: count }, (_, nth) => `${key} ${nth}`);
      for (const [nth, text] of texts.entries()) {
        const [first, second] = nth % 2 === 0 ? [older, newer] : [newer, older];
        expect(await first({ key, text })).toEqual(['stored', 'stored', 'stored']);
        expect(await second({ key, text })).toEqual(['duplicate', 'duplicate', 'duplicate']);
      }
      const open = `SELECT FROM deliveries.deliveries WHERE status <> 'succeeded'`;
      await until('all have succeeded', async () => (await database.query(open)).length === 0);
      const effects = await database.query<{ receiver: string; content: string; pid: number }>(
        'WITH taken AS (DELETE FROM effects RETURNING *) SELECT * FROM taken ORDER BY nth',
      );
      for (const to of [...ofEvents, ...ofInbox]) {
        const got = effects.filter((effect) => effect.receiver === to).map(({ content }) => content);
        expect({ [to]: unordered.includes(to) ? got.toSorted() : got }).toEqual({ [to]: texts });
      }
      const webhooks = receiver.requests.splice(0).map((request) => verifiedWebhook(request, [secrets]));
      expect(webhooks.map(({ content }) => JSON.parse(content).text)).toEqual(texts);
      return [...new Set(effects.map(({ pid }) => pid))];
    }

    // The old process creates its own tables, and keeps running while the new one migrates them.
    const old = await startOld(2);
    const recording = await startNew(0);
    expect(await database.query('SELECT max(version) FROM deliveries.schema_migrations')).toEqual([
      { max: currentVersion },
    ]);
    const secrets = await createOrdered(recording.shop, 'ordered');
    expect(await exchange('old sends', 4, old.submit, recording.submit)).toEqual([old.pid]);
    await recording.stop();

    const sending = await startNew(2);
    await exchange('both send', 10, old.submit, sending.submit);
    await old.stop();

    const oldRecording = await startOld(0);
    expect(await exchange('new sends', 4, oldRecording.submit, sending.submit)).toEqual([process.pid]);
  });
}
