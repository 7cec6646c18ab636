import { minRatioToRelease } from '../goals';
import { medianOf, rounded, type Measurement, pairedRatios, roundsOf } from '../part';
import { judge, othersOf, ratiosToRelease, type Result } from './result';
import { ratioWithRange } from './tables';

/** The result for a terminal: medians with their spread, then the ratios with their goals. */
export function textReport({ measured, ratios, runs }: Result): string {
  const seconds = runs.reduce((sum, run) => sum + run.seconds, 0);
  const named = measured.filter(({ unit }) => unit !== undefined);
  const blocks = [...new Set(named.map(({ what }) => what))].map((what) =>
    [what, ...named.filter((row) => row.what === what).map((row) => `  ${measurementLine(row, measured)}`)].join('\n'),
  );
  const others = othersOf(measured);
  return [
    ...blocks,
    '',
    ratioLine(['ratio', 'is', 'must', 'aim', '']),
    ...judge(ratios).map(({ name, is, must, aim, verdict, about }) =>
      ratioLine([name, is, must ?? '–', aim, `${verdict.padEnd(15)}${about}`]),
    ),
    '',
    ...releaseLines(measured),
    '',
    `Took ${Math.floor(seconds / 60)} min ${seconds % 60} s.`,
    `Other processes kept ${rounded(others.median)} cores busy (median of all runs), and ${rounded(others.most)} at most.`,
    '',
  ].join('\n');
}

function measurementLine({ what, contender, figure, unit, each }: Measurement, all: readonly Measurement[]): string {
  const spread = each.length > 1 ? `${rounded(Math.min(...each))} to ${rounded(Math.max(...each))}` : '';
  const ratios = contender === 'ours' ? [] : pairedRatios(each, roundsOf(all, what, 'ours', figure));
  const toOurs = Number.isFinite(medianOf(ratios)) ? `${ratioWithRange(ratios)} of ours` : '';
  const median = `${rounded(medianOf(each)).padStart(10)} ${unit!.padEnd(17)}`;
  return `${contender.padEnd(52)}${figure.padEnd(26)}${median}${spread.padEnd(22)}${toOurs}`.trimEnd();
}

function releaseLines(measured: readonly Measurement[]): string[] {
  const compared = ratiosToRelease(measured);
  if (compared.length === 0) {
    return ['Nothing was compared with an earlier version.'];
  }
  return [
    `Compared with "before". Above 1 is better, and each median must reach ${minRatioToRelease}:`,
    ...compared.map(({ what, figure, ratios, isMissed }) => {
      const verdict = isMissed ? 'MISSED' : 'must reached';
      return `  ${ratioWithRange(ratios).padEnd(24)}${verdict.padEnd(15)}${what}: ${figure}`;
    }),
  ];
}

const ratioLine = ([name, is, must, aim, verdict]: readonly (string | number)[]): string =>
  `${String(name).padEnd(28)}${[is, must, aim].map((cell) => String(cell).padStart(8)).join('')}  ${verdict}`.trimEnd();
