import { useApp } from '../../support/fixture';
import { useRelease } from '../../support/releases/release-process';
import { transferAsked, Transfers } from './subjects.hosted';

const fixture = useApp();
const startOld = useRelease('2.0.0');

const storedSubjects = async () =>
  (await fixture.database.query<{ name: string }>('SELECT name FROM deliveries.delivery_subjects ORDER BY 1')).map(
    ({ name }) => name,
  );

it('a process of 2.0.0 runs, shows, replays, purges and cleans up events with several subjects', async () => {
  const { recorder } = await fixture.start([Transfers], { workers: 0, cleanUpInterval: false });
  const old = await startOld(require.resolve('./subjects.hosted'), [fixture.database.url]);
  fixture.onCleanup(() => old.stop());
  await recorder.emit(
    [1, 2].map((person) => transferAsked({ person }, { subject: [`person:${person}`, 'payment:3'] })),
  );

  expect(await old.ask('drain')).toBe(2);
  expect(await old.ask('story')).toEqual(['person:1']);
  expect(await old.ask('replay')).toBe(2);
  expect(await old.ask('purge')).toBe(1);
  expect(await storedSubjects()).toEqual(['payment:3', 'person:2']);
  await fixture.database.query(`UPDATE deliveries.deliveries SET settled_at = now() - interval '1 year'`);
  await old.ask('cleanUp');
  expect(await storedSubjects()).toEqual([]);
});
