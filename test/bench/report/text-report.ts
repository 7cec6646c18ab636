import { medianOf, rounded, type Measurement } from '../part';
import { judge, othersOf, type Result } from './result';

/** The result for a terminal: medians with their spread, then the ratios with their goals. */
export function textReport({ measured, ratios, seconds }: Result): string {
  const named = measured.filter(({ unit }) => unit !== undefined);
  const blocks = [...new Set(named.map(({ what }) => what))].map((what) =>
    [what, ...named.filter((row) => row.what === what).map((row) => `  ${measurementLine(row)}`)].join('\n'),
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
    `Took ${Math.floor(seconds / 60)} min ${seconds % 60} s.`,
    `Other processes kept ${rounded(others.median)} cores busy (median of all runs), and ${rounded(others.most)} at most.`,
    '',
  ].join('\n');
}

function measurementLine({ contender, figure, unit, each }: Measurement): string {
  const spread = each.length > 1 ? `${rounded(Math.min(...each))} to ${rounded(Math.max(...each))}` : '';
  return `${contender.padEnd(52)}${figure.padEnd(26)}${rounded(medianOf(each)).padStart(10)} ${unit!.padEnd(16)}${spread}`.trimEnd();
}

const ratioLine = ([name, is, must, aim, verdict]: readonly (string | number)[]): string =>
  `${String(name).padEnd(28)}${[is, must, aim].map((cell) => String(cell).padStart(8)).join('')}  ${verdict}`.trimEnd();
