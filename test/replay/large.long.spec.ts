import { replayWithKill } from './large-replay';

// `test:long` runs it alone: the slower its handler is, the more often a replay looks at what still waits.
it('replays 100,000 events with flat memory, at about the cost per event of 10,000', async () => {
  const [small, large] = [await replayWithKill(10_000), await replayWithKill(100_000)];
  const [early, late] = [large.heaps[5]!, large.heaps.at(-1)!];
  process.stdout.write(
    `Buffers per event: ${small.buffers.toFixed(0)} and ${large.buffers.toFixed(0)}. Heap: ${early.toFixed(1)} to ${late.toFixed(1)} MB.\n`,
  );
  // The indexes get another level.
  expect(large.buffers / small.buffers).toBeLessThan(1.3);
  expect(late - early).toBeLessThan(5);
}, 900_000);
