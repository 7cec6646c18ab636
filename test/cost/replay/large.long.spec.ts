import { replayWithKill } from './large-replay';

// The ratio often misses its limit; `libs/operations/src/replay/README.md` has the cause. It is checked last, so that it hides no other failure.
it('replays 100,000 events with flat memory, at about the cost per event of 10,000', async () => {
  const [small, large] = [await replayWithKill(10_000), await replayWithKill(100_000)];
  const [early, late] = [large.heaps[5]!, large.heaps.at(-1)!];
  process.stdout.write(
    `Buffers per event: ${small.buffers.toFixed(0)} and ${large.buffers.toFixed(0)}. Heap: ${early.toFixed(1)} to ${late.toFixed(1)} MB.\n`,
  );
  expect(late - early).toBeLessThan(5);
  // The indexes get another level.
  expect(large.buffers / small.buffers).toBeLessThan(1.3);
}, 900_000);
