import { useApp } from '../support/fixture';
import { lastRelease } from '../support/releases/checkout';
import { useRelease } from '../support/releases/release-process';
import { startRelay } from '../support/servers/relay';
import { gate, until } from '../support/until';

const fixture = useApp();
const [startOld, startNew] = [useRelease(lastRelease), useRelease('today')];
const readers = Array.from({ length: 12 }, (_, n) => `reader-${n}@example.com`);

async function start(startIn: typeof startOld, port?: number) {
  const started = await startIn('announcements.hosted.ts', [fixture.database.url, String(port ?? '')]);
  fixture.onCleanup(() => started.stop());
  return started;
}

it('sends recovery links while announcements stall in both releases, and then each announcement once', async () => {
  const stall = gate();
  const arrived: string[] = [];
  const onMessage = async ([to]: string[]) => {
    arrived.push(to!);
    if (to!.startsWith('reader')) await stall.passed;
    return undefined;
  };
  const relay = fixture.keep(await startRelay({ onMessage }, { closeTimeout: 100 }));
  const sendLink = async (host: Awaited<ReturnType<typeof start>>, to: string) => {
    await host.ask(['email', to]);
    await until(`the link has reached ${to}`, () => relay.mailboxes.has(to));
  };
  try {
    const today = await start(startNew, relay.port);
    await today.ask(['announcement', ...readers]);
    await until('two announcements stall', () => arrived.length === 2);
    await sendLink(today, 'ada@example.com');

    const old = await start(startOld, relay.port);
    await old.ask(['announcement', ...readers.map((to) => to.replace('.com', '.org'))]);
    await until('three more stall', () => arrived.length === 6);
    await sendLink(old, 'bob@example.com');
    await sendLink(today, 'cleo@example.com');
  } finally {
    stall.open();
  }
  await fixture.reach(27);
  expect([arrived.length, relay.mailboxes.size]).toEqual([27, 27]);
});

it('leaves the emails of a process without a relay to a worker of the last release', async () => {
  const relay = fixture.keep(await startRelay({}, { closeTimeout: 100 }));
  await start(startOld, relay.port);
  await (await start(startNew)).ask(['email', ...readers]);
  expect(await fixture.ended()).toMatchObject(readers.map(() => ({ status: 'succeeded', attempts: 1 })));
  expect(relay.mailboxes.size).toBe(readers.length);
});
