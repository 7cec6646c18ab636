import { medianOf, rounded, roundsOf } from '../bench/part';
import { batchBacklogs, untuned } from '../bench/parts/batches';
import { defaultJobs, realAtRate, realBacklog } from '../bench/parts/real-work';
import { graphile, notified } from '../bench/parts/shops';
import type { Result } from '../bench/report/result';

/** The README's column headings, by contender. */
const queues = {
  ours: 'nest-deliveries',
  [untuned]: 'graphile-worker, defaults',
  [graphile]: 'graphile-worker, tuned',
  [notified]: 'pg-boss, NOTIFY',
};

/** The README's label for a row, and the line and figure of the bench that it shows. */
const rows = [
  ['Delay of a job, at 20 per second', realAtRate('jobs'), 'p50'],
  ['Delay of an email, at 20 per second', realAtRate('emails'), 'p50'],
  ['A backlog of jobs', realBacklog('jobs'), 'rate'],
  ['A backlog of emails', realBacklog('emails'), 'rate'],
  ['A backlog of empty jobs', batchBacklogs.empty, 'rate'],
] as const;

/** The lines of the bench that the README and the real work of the manual show, which must come from one run. */
export const headlineLines = [...rows.map(([, what]) => what), realBacklog('ordered jobs'), realBacklog(defaultJobs)];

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

/** The README's table of medians, with its head. */
export function headlineFigures({ measured }: Result): string[][] {
  const cells = rows.map(([label, what, figure]) => {
    const [better, unit] = figure === 'rate' ? ['Higher', '/s'] : ['Lower', ' ms'];
    const medians = Object.keys(queues).map((queue) => medianOf(roundsOf(measured, what, queue, figure)));
    return [label, better, ...medians.map((median) => rounded(median) + unit)];
  });
  return [['One process', 'Better', ...Object.values(queues)], ...cells];
}
