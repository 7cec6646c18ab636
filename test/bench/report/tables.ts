import { type MedianOf, rounded } from '../part';

/** A figure that all queues are compared by. Lower is better, except for a rate. */
export interface Row {
  readonly label: string;
  readonly what: string;
  readonly figure: string;
}

/** A row per figure and a column per measured queue, with the best of each row in bold. @param queues the headings, by contender */
export function comparison(
  title: string,
  queues: Readonly<Record<string, string>>,
  rows: readonly Row[],
  median: MedianOf,
): string {
  const shown = Object.keys(queues).filter((contender) =>
    rows.some(({ what, figure }) => Number.isFinite(median(what, contender, figure))),
  );
  const cells = rows.flatMap(({ label, what, figure }) => {
    const values = shown.map((contender) => median(what, contender, figure));
    const measured = values.filter((value) => Number.isFinite(value));
    const best = rounded(figure === 'rate' ? Math.max(...measured) : Math.min(...measured));
    return measured.length === 0
      ? []
      : [[label, ...values.map(rounded).map((text) => (text === best ? `**${text}**` : text))]];
  });
  return table([title, ...shown.map((contender) => queues[contender]!)], cells);
}

/** Two figures per row. A row whose first figure wasn't measured is left out. */
export const pairs = (head: readonly string[], rows: readonly (readonly [string, number, number])[]): string =>
  table(
    head,
    rows.filter(([, first]) => Number.isFinite(first)).map(([label, ...figures]) => [label, ...figures.map(rounded)]),
  );

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  if (rows.length === 0) return `${head[0]}: not measured in this run.`;
  return [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}

export const code = (name: string): string => `\`${name}\``;
