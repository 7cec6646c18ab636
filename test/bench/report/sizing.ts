import { mediansIn } from '../part';
import { onDisk } from '../parts/disk';
import { compressed, wholeLife, withoutHistory } from '../parts/life';
import type { Work } from '../queue/contender';
import { type Result, versionsOf } from './result';

/** The bytes of one job, by the retention that decides how long they stay. */
export interface BytesOnDisk {
  readonly delivery: number;
  readonly message: number;
  readonly event: number;
}

export function bytesOnDisk({ measured }: Result, work: Work['kind']): BytesOnDisk {
  const bytes = (figure: string): number => mediansIn(measured)(onDisk(work), 'ours', figure);
  const hasMessage = work === 'webhooks';
  const messageBytes = (prefix: string): number =>
    hasMessage ? bytes(`${prefix}webhook_messages`) + bytes(`${prefix}webhook_attempts`) : 0;
  return {
    delivery: bytes('total') - bytes('events') - messageBytes(''),
    message: messageBytes('later: '),
    event: bytes('later: total') - messageBytes('later: '),
  };
}

const jobsPerDay = 1_000_000;

/** In days. `keep` is `endpoints.keep`. */
const retentions = [
  { label: "The defaults: `succeeded: '7d'`, `events: '30d'`, `keep: '30d'`", succeeded: 7, events: 30, keep: 30 },
  { label: "`events: '7d'`", succeeded: 7, events: 7, keep: 30 },
  { label: "`events: '1d'`", succeeded: 7, events: 1, keep: 30 },
  { label: "`succeeded: '1d'`, `events: '1d'`", succeeded: 1, events: 1, keep: 30 },
  { label: "`succeeded: '1d'`, `events: '1d'`, `keep: '7d'`", succeeded: 1, events: 1, keep: 7 },
];

const gigabytes = (bytesPerJob: number, digits: number): string =>
  `${((bytesPerJob * jobsPerDay) / 1e9).toFixed(digits)} GB`;

/** The table of disk space in docs/operations/database.md, with its head. */
export function diskCells(result: Result): string[][] {
  const sizes = [bytesOnDisk(result, 'handlers'), bytesOnDisk(result, 'webhooks')];
  const rows = retentions.map(({ label, succeeded, events, keep }) => [
    label,
    ...sizes.map(({ delivery, message, event }) =>
      gigabytes(delivery * succeeded + message * keep + event * (succeeded + events), 0),
    ),
  ]);
  return [
    [
      `Retention (measured on ${versionsOf(result, onDisk('handlers'))})`,
      'A million jobs a day',
      'A million webhooks a day',
    ],
    ...rows,
  ];
}

/** The table of WAL in docs/operations/database.md, with its head. */
export function walCells(result: Result): string[][] {
  const walOf = (work: Work['kind'], contender: string): string =>
    gigabytes(mediansIn(result.measured)(wholeLife(work), contender, 'WAL'), 1);
  return [
    ['A million a day', `WAL a day (measured on ${versionsOf(result, wholeLife('handlers'))})`],
    ['Jobs', walOf('handlers', 'ours')],
    ['Jobs without a history', walOf('handlers', withoutHistory)],
    ['Webhooks', walOf('webhooks', 'ours')],
    ['Webhooks, with `wal_compression = lz4`', walOf('webhooks', compressed)],
  ];
}
