import { medianOf, pairedRatios, rounded, roundsOf } from '../part';
import { type Result, versionsOf } from './result';

/** A figure that all queues are compared by. Lower is better, except for a rate. */
export interface Row {
  readonly label: string;
  readonly what: string;
  readonly figure: string;
}

/** The median, and the range if there are several values. */
function withRange(values: readonly number[], format: (value: number) => string, suffix = ''): string {
  const median = format(medianOf(values)) + suffix;
  return values.length > 1 ? `${median} (${format(Math.min(...values))}–${format(Math.max(...values))})` : median;
}

export const ratioWithRange = (ratios: readonly number[]): string =>
  withRange(ratios, (ratio) => (ratio < 10 ? ratio.toFixed(2) : rounded(ratio)), '×');

/** The index of the contender that was better than all others in every round, or -1. */
function winnerOf(contenders: readonly (readonly number[])[], isHigherBetter: boolean): number {
  const beats = (own: readonly number[], other: readonly number[]): boolean =>
    own.every((value, round) => (isHigherBetter ? value > other[round]! : value < other[round]!));
  return contenders.findIndex(
    (own) => own.length > 0 && contenders.every((other) => other === own || other.length === 0 || beats(own, other)),
  );
}

/**
 * A row per figure and a column per measured queue. Medians of two queues can come from different rounds, so the other
 * queues have their paired ratio to ours instead, unless there was only one round. A queue that won every round is
 * bold.
 *
 * @param queues the headings, by contender. Ours is the first, and gets its version
 */
export function comparison(
  title: string,
  queues: Readonly<Record<string, string>>,
  rows: readonly Row[],
  result: Result,
): string {
  const { measured } = result;
  const shown = Object.keys(queues).filter((contender) =>
    rows.some(({ what, figure }) => roundsOf(measured, what, contender, figure).length > 0),
  );
  const cells = rows.flatMap(({ label, what, figure }) => {
    const contenders = shown.map((contender) => roundsOf(measured, what, contender, figure));
    const [ours = []] = contenders;
    if (ours.length === 0) {
      return [];
    }
    const winner = winnerOf(contenders, figure === 'rate');
    const texts = contenders.map((rounds) =>
      rounds === ours || rounds.length <= 1 ? withRange(rounds, rounded) : ratioWithRange(pairedRatios(rounds, ours)),
    );
    return [[label, ...texts.map((text, index) => (index === winner ? `**${text}**` : text))]];
  });
  const [ourHeading, ...otherHeadings] = shown.map((contender) => queues[contender]!);
  const versions = versionsOf(result, ...rows.map(({ what }) => what));
  return table([title, `${ourHeading} ${versions}`, ...otherHeadings], cells);
}

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  if (rows.length === 0) return `${head[0]}: not measured in this run.`;
  return [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}

export const code = (name: string): string => `\`${name}\``;
