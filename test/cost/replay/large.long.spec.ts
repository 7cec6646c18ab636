// @runs-alone
// It compares the memory and the buffers of two replays, which other tests' load would change.
import { replayWithKill } from './large-replay';

it.each(['on', 'off'])(
  'replays 100,000 events with flat memory, at about the cost per event of 10,000, with autovacuum %s',
  async (autovacuum) => {
    const [small, large] = [await replayWithKill(10_000, autovacuum), await replayWithKill(100_000, autovacuum)];
    const [early, late] = [large.heaps[5]!, large.heaps.at(-1)!];
    process.stdout.write(
      `Buffers per event: ${small.buffers.toFixed(0)} and ${large.buffers.toFixed(0)}. Heap: ${early.toFixed(1)} to ${late.toFixed(1)} MB.\n`,
    );
    expect(late - early).toBeLessThan(5);
    // The indexes get another level.
    expect(large.buffers / small.buffers).toBeLessThan(1.3);
  },
  900_000,
);
