import { postponed, succeeded } from 'nest-deliveries';
import { enqueueOne } from '../../../support/channels/enqueue';
import { scriptedChannel } from '../../../support/channels/scripted-channel';
import { rowOf } from '../../../support/database/rows';
import { startDeliveriesApp } from '../../../support/deliveries-app';
import { useApp } from '../../../support/fixture';
import { gate, until } from '../../../support/until';

const fixture = useApp();
const { database } = fixture;

/** Starts a process whose sends with the script `gated` last until the test ends. */
async function startProcess() {
  const channel = scriptedChannel({ name: 'mail', maxAge: '1d', workers: 1, sendTimeout: '2m', lease: '10m' });
  const { passed, open } = gate();
  channel.on('gated', () => passed.then(succeeded));
  const app = await startDeliveriesApp(database.url, [channel.type]);
  fixture.onCleanup(() => (open(), app.close()));
  return { app, channel };
}

type Process = Awaited<ReturnType<typeof startProcess>>;

/** Records a delivery that one more crash would fail. */
async function enqueueSuspect({ app, channel }: Process, payload: object): Promise<string> {
  const id = await enqueueOne(app, channel, payload, { notBefore: new Date(Date.now() + 3_600_000) });
  const makeSuspect = 'UPDATE deliveries.deliveries SET crashes = 5, attempts = 5, due_at = now() WHERE id = $1';
  await database.query(makeSuspect, [id]);
  return id;
}

const isClaimed = async (id: string): Promise<boolean> => (await rowOf(database, id)).claim_token !== null;

/** Ends the lease as a crash would, and returns the row after another process has finished the delivery. */
async function takeOver(id: string) {
  await database.query('UPDATE deliveries.deliveries SET lease_expires_at = now() WHERE id = $1', [id]);
  await startProcess();
  await until('it has ended', async () => (await rowOf(database, id)).status !== 'pending');
  return rowOf(database, id);
}

it('counts no crash for a suspect that only waited for other work', async () => {
  const crashing = await startProcess();
  await enqueueOne(crashing.app, crashing.channel, { script: 'gated' });
  await until('the other work runs', () => crashing.channel.inFlight().length === 1);
  const suspect = await enqueueSuspect(crashing, { n: 1 });
  await until('the suspect is claimed', () => isClaimed(suspect));
  expect(await takeOver(suspect)).toMatchObject({ status: 'succeeded', crashes: 5 });
});

it('counts no crash for a suspect that ran alone, was postponed, and then only waited', async () => {
  const crashing = await startProcess();
  const { app, channel } = crashing;
  channel.on('later', () => postponed('1h', { onlyThis: true }));
  const suspect = await enqueueSuspect(crashing, { script: 'later' });
  await until('it is postponed', async () => channel.calls.length === 1 && !(await isClaimed(suspect)));
  await enqueueOne(app, channel, { script: 'gated' });
  await until('the other work runs', () => channel.inFlight().length === 1);
  await database.query('UPDATE deliveries.deliveries SET due_at = now() WHERE id = $1', [suspect]);
  await until('the suspect is claimed', () => isClaimed(suspect));
  expect(await takeOver(suspect)).toMatchObject({ status: 'succeeded', crashes: 5 });
});

it('counts a crash for a suspect that ran alone', async () => {
  const crashing = await startProcess();
  const suspect = await enqueueSuspect(crashing, { script: 'gated' });
  await until('the suspect runs', () => crashing.channel.inFlight().length === 1);
  expect(await takeOver(suspect)).toMatchObject({ status: 'failed', last_error: 'crashed', crashes: 6 });
});
