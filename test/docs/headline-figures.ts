/** The README's label for a figure, and the table and row of docs/reference/benchmarks.md that has it. */
const figures = [
  ['Median delay of a handler at 200 per second, ms', '200 per second', 'Handler: median delay, ms'],
  ['CPU time per order at 200 per second, µs', '200 per second', 'Handler: CPU time, µs'],
  ['Orders per second, each with a handler', 'As many as possible', 'Handlers per second'],
  ['Orders per second, each with a webhook', 'As many as possible', 'Webhooks per second'],
  ["An empty handler's backlog with 100 slots, per second", 'Empty jobs per second', 'A handler with 100 slots'],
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
  const [, ...queues] = tables.find((rows) => rows[0]?.[0] === '200 per second')![0]!;
  const valuesOf = (head: string, name: string): string[] => {
    const [columns = [], ...rows] = tables.find((each) => each[0]?.[0] === head) ?? [];
    const row = rows.find(([first]) => first === name);
    if (!row) throw new Error(`The table "${head}" of docs/reference/benchmarks.md has no row "${name}"`);
    return queues.map((queue) => row[columns.indexOf(queue)] ?? '–');
  };
  return [['One process', ...queues], ...figures.map(([label, head, name]) => [label, ...valuesOf(head, name)])];
}
