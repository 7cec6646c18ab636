import { Random } from './random';
import { useSimulator } from './simulator';
import { missedMusts } from './throttling/musts';
import { type Case, cases, playCase, type Row, rows } from './throttling/table';

const today = useSimulator();
const released = useSimulator('1.5.0');

/** Each case once, and 200 more with further seeds. */
const seeded: Case[] = [
  ...cases.map((each) => ({ ...each, seed: 1 })),
  ...Array.from({ length: 200 }, (_, index) => ({ ...new Random(`case ${index}`).pick(cases), seed: index + 2 })),
];

it.each(seeded)('$row meets its musts ($kind, processes: $processes, seed $seed)', async (played) => {
  expect(await missedMusts(today, played)).toEqual([]);
});

// A single run varies by more than a tenth, because its last email may wait for a random backoff.
it.each(['relay', 'endpoint'])(
  'real limits of a %s cost at most a tenth more than on 1.5.0',
  async (kind) => {
    const isRealLimit = ({ idealMs, crowd }: Row) => idealMs !== undefined && !crowd;
    const now = { endsAtMs: 0, refusals: 0 };
    const before = { ...now };
    for (const each of cases.filter((candidate) => candidate.kind === kind && isRealLimit(rows[candidate.row]))) {
      for (const [sums, simulator] of [
        [now, today],
        [before, released],
      ] as const) {
        const { endsAtMs, refusals } = await playCase(simulator, { ...each, seed: 1 });
        sums.endsAtMs += endsAtMs;
        sums.refusals += refusals;
      }
    }

    expect(now.endsAtMs).toBeLessThan(1.1 * before.endsAtMs);
    expect(now.refusals).toBeLessThan(1.1 * before.refusals);
  },
  1_800_000,
);
