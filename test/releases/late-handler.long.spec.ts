import { join } from 'node:path';
import { useApp } from '../support/fixture';
import { startTestReceiver } from '../support/receiver';
import { lastRelease } from '../support/releases/checkout';
import { useRelease } from '../support/releases/release-process';

const fixture = useApp();

describe.each([lastRelease, 'today'] as const)('on %s', (release) => {
  const start = useRelease(release);

  it('a handler that passes its signal to fetch, and finishes after its timeout, succeeds once', async () => {
    const receiver = fixture.keep(await startTestReceiver());
    const app = await start(join(__dirname, 'late-handler.hosted.ts'), [fixture.database.url, receiver.url]);
    fixture.onCleanup(() => app.stop());

    await app.ask('export');

    expect(await fixture.ended()).toMatchObject([{ status: 'succeeded', attempts: 1 }]);
    expect(receiver.arrivals.map(({ body }) => body.toString())).toEqual(['warm-up', 'export']);
  });
});
