/** The README's label for a figure, and the table and row of docs/reference/benchmarks.md that has it. */
const figures = [
  ['Emails at 20 per second: median delay, ms', 'Emails of 30 kB', '20 per second: median delay, ms'],
  ['A backlog of emails: CPU time for each, µs', 'Emails of 30 kB', 'A backlog: CPU time, µs'],
  ['Jobs of 50 ms at 20 per second: median delay, ms', 'Jobs of 50 ms', '20 per second: median delay, ms'],
  ['A backlog of such jobs, per second', 'Jobs of 50 ms', 'A backlog: per second'],
  ['A backlog of empty jobs without a network, per second', 'One process', 'Empty jobs per second'],
] as const;

/** The cells of a Markdown table, with its head. */
export const cellsOf = (table: string): string[][] =>
  table
    .split('\n')
    .filter((line) => line.startsWith('|') && !line.startsWith('| --'))
    .map((row) =>
      row
        .split('|')
        .slice(1, -1)
        .map((cell) => cell.trim()),
    );

/** The README's table, with its head, from the page that the benchmark writes. */
export function headlineFigures(page: string): string[][] {
  const tables = page.split('\n\n').map(cellsOf);
  const [, ...queues] = tables.find((rows) => rows[0]?.[0] === 'Emails of 30 kB')![0]!;
  const valuesOf = (head: string, name: string): string[] => {
    const [columns = [], ...rows] = tables.find((each) => each[0]?.[0] === head) ?? [];
    const row = rows.find(([first]) => first === name);
    if (!row) throw new Error(`The table "${head}" of docs/reference/benchmarks.md has no row "${name}"`);
    return queues.map((queue) => row[columns.indexOf(queue)] ?? '–');
  };
  return [['One process', ...queues], ...figures.map(([label, head, name]) => [label, ...valuesOf(head, name)])];
}
