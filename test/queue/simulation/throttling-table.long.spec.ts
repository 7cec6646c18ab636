// @starts-first
import { firstSeed, useSimulator } from './simulator';
import { judgeCase } from './throttling/musts';
import { type Case, cases, type Figures, playCase, type Row, rows } from './throttling/table';

const today = useSimulator();
const released = useSimulator('1.5.0');

/** Only with an even seed does an endpoint send a `Retry-After`. */
const seeds = [firstSeed, firstSeed + 1];

/** Prints a result at once, because Jest reports only when the whole file has ended. */
function report({ row, kind, processes }: Omit<Case, 'seed'>, result: string): void {
  process.stdout.write(`${row} (${kind}, processes: ${processes}): ${result}\n`);
}

it.each(cases)('$row meets its musts ($kind, processes: $processes)', async (played) => {
  const verdict = await judgeCase(today, played, seeds);
  if (verdict.misses.length > 0) report(played, JSON.stringify(verdict));
  expect(verdict).toEqual({ ...verdict, isMet: true });
});

// With these seeds, each process has found out late that slowing down is futile.
it('steady input meets its musts beside two slow seeds', async () => {
  const played = { row: '30 % at random under steady input', kind: 'relay', processes: 3 } as const;
  const verdict = await judgeCase(today, played, [87, 151]);
  report(played, JSON.stringify(verdict));
  expect(verdict).toEqual({ ...verdict, isMet: true });
});

it('without learning, a case misses its musts', async () => {
  const played = { row: 'a bucket of eight a second', kind: 'relay', processes: 1 } as const;
  expect(await judgeCase(today, played, seeds, { learns: false })).toMatchObject({ isMet: false });
});

// A single run varies by more than a tenth, because its last email may wait for a random backoff.
it.each(['relay', 'endpoint'])('real limits of a %s cost at most a tenth more than on 1.5.0', async (kind) => {
  const isRealLimit = ({ idealMs, crowd }: Row) => idealMs !== undefined && !crowd;
  const realLimits = cases.filter((each) => each.kind === kind && isRealLimit(rows[each.row]));
  const results: { now: Figures; before: Figures }[] = [];
  for (const played of seeds.flatMap((seed) => realLimits.map((each) => ({ ...each, seed })))) {
    const [now, before] = await Promise.all([playCase(today, played), playCase(released, played)]);
    results.push({ now, before });
  }

  const sumOf = (code: 'now' | 'before', figure: keyof Figures): number =>
    results.reduce((sum, result) => sum + result[code][figure], 0);
  const ratioOf = (figure: keyof Figures): number => sumOf('now', figure) / sumOf('before', figure);
  const ratios = { time: ratioOf('endsAtMs'), refusals: ratioOf('refusals') };
  process.stdout.write(`Real limits of a ${kind}, against 1.5.0: ${JSON.stringify(ratios)}\n`);
  expect(ratios.time).toBeLessThan(1.1);
  expect(ratios.refusals).toBeLessThan(1.1);
});
