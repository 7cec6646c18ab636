import { useApp } from '../../support/fixture';
import { useRelease } from '../../support/releases/release-process';

const fixture = useApp();
const startOld = useRelease('2.0.0');

it('a process of 2.0.0 ignores the wake-up of a cancel', async () => {
  const today = await fixture.start([], { workers: 0 });
  const old = await startOld<string>(require.resolve('./cancels.hosted'), [fixture.database.url]);
  fixture.onCleanup(() => old.stop());

  expect(await today.operations.cancel(old.started, { actor: 'ada' })).toMatchObject({ wasInFlight: true });
  expect(await old.ask('effects')).toEqual({ wakeCount: 0, isAborted: false });
});
