import { mediansIn, pairedRatios, quietCores, rounded, roundsOf } from '../part';
import { besideOthers } from '../parts/backlog';
import { besideCareful } from '../parts/careful';
import { onDisk } from '../parts/disk';
import { drained as emptyJobs } from '../parts/drain';
import { atRate, everydayRates } from '../parts/everyday';
import { atRest } from '../parts/idle';
import { compressed, wholeLife, withoutHistory } from '../parts/life';
import { hundred, thousands } from '../parts/ordered';
import { direct, networkDelay, pooledAtRate, pooledFlatOut } from '../parts/pooler';
import { backlogs, inProduction } from '../parts/production';
import { recorded } from '../parts/record';
import { inSetUp, type SetUp } from '../parts/set-ups';
import { bull, careful, graphile, notified, polling, total, warmUpOrders } from '../parts/shops';
import { withSlots } from '../parts/slots';
import { duringBackup } from '../parts/snapshot';
import { besideDead, drained, mixed, plain, tenants, troubled } from '../parts/webhooks';
import { flatOut } from '../parts/whole-way';
import { jobsPerCheckpoint, jobsPerSecond } from '../queue/scenarios/life';
import type { Work } from '../queue/contender';
import { othersOf, type Result } from './result';
import { bytesOnDisk } from './sizing';
import { code, comparison, paired, pairs, ratioWithRange, type Row, table } from './tables';

const queues = {
  ours: 'nest-deliveries',
  [graphile]: 'graphile-worker',
  [careful]: 'graphile-worker, careful',
  [polling]: 'pg-boss, polling',
  [notified]: 'pg-boss, NOTIFY',
  [bull]: 'BullMQ',
};
const kinds = [
  ['handlers', 'Handler'],
  ['webhooks', 'Webhook'],
] as const;
const setUpLabels: readonly (readonly [SetUp, string])[] = [
  ['emit', '`emit`, without an order'],
  ['typeorm', 'TypeORM'],
  ['prisma', 'Prisma'],
];

const delays = (name: string, what: string): Row[] => [
  { label: `${name}: median delay, ms`, what, figure: 'p50' },
  { label: `${name}: 99th percentile, ms`, what, figure: 'p99' },
];

const pooledLines = [
  ['Saturated', pooledFlatOut],
  ['200 per second', pooledAtRate],
] as const;

const delayAndCpu = (rate: number): Row[] =>
  kinds.flatMap(([work, name]) => [
    { label: `${name}: median delay, ms`, what: atRate(work, rate), figure: 'p50' },
    { label: `${name}: CPU time, µs`, what: atRate(work, rate), figure: total },
  ]);

/**
 * Renders docs/reference/benchmarks.md from the result alone. Only its tables hold measured figures, so the text fits
 * every result.
 */
export function page(result: Result): string {
  const median = mediansIn(result.measured);
  const compared = (title: string, rows: readonly Row[]): string => comparison(title, queues, rows, result.measured);
  const rounds = (what: string, contender: string, figure: string) =>
    roundsOf(result.measured, what, contender, figure);
  const backlogBeside = (others: string) =>
    [
      `Sent per second, beside ${others} deliveries`,
      rounds(besideOthers, 'ours', 'alone'),
      rounds(besideOthers, 'ours', `beside ${others}`),
    ] as const;
  const backup = (label: string, before: string, after: string) =>
    [`${label}, during a backup`, rounds(duringBackup, 'ours', before), rounds(duringBackup, 'ours', after)] as const;
  const stored = (work: Work['kind']) => {
    const { delivery, message, event } = bytesOnDisk(result, work);
    return [delivery, message, event].map(rounded);
  };

  return `# Performance

<!-- Written by \`npm run bench -- --docs\` from test/bench/report/page.ts; don't edit it by hand. -->

What a handler call or a webhook costs, compared with graphile-worker, pg-boss and BullMQ on PostgreSQL. pg-boss appears twice: polling every 500 ms, and with
\`useListenNotify\`. Polling trades delay for CPU time, so compare both.

The queues take turns in several rounds. The first column has our median, with the lowest and the highest round in brackets. The others have the median of their ratios
to ours in the same round, and its range: 0.80× is a shorter delay or less CPU time than ours, but a lower rate. A figure is bold only if its queue won every round.
Rows without a range have a single round.

## At everyday rates

One process stores orders at random times, each in a transaction with one event for an empty handler, or one webhook. It also sends them.
The delay runs from the call of \`publish\` or \`record\` to the arrival. CPU time is that of Node and PostgreSQL per order, including the order itself.

${everydayRates.map((rate) => compared(`${rate} per second`, delayAndCpu(rate))).join('\n\n')}

A process with a free slot records a handler's delivery with its lease, and runs it right after the commit. Webhooks, and handlers with a key, rate, tenant, recipient, delay or
single slot, need one more statement, the claim. BullMQ's \`add\` takes no transaction, so it follows the order's commit.

## Beside a careful sender

In the other tables, the other queues send webhooks as a plain sender: they read an endpoint, sign with an HMAC, and post with undici. A careful sender does what this
package does for a success. It also stores the message encrypted, matches subscriptions, checks the address, has a timeout and logs the attempt. Both run on graphile-worker here.

${carefulTable(result)}

## Other set-ups

The tables above store each order with \`pg\`. These rows change that, for both queues.

${compared(
  'Handlers at 200 per second',
  setUpLabels.flatMap(([name, label]) => [
    { label: `${label}: median delay, ms`, what: inSetUp(name), figure: 'p50' },
    { label: `${label}: CPU time, µs`, what: inSetUp(name), figure: total },
  ]),
)}

Prisma hides its connection, so a further statement confirms each commit.

## Several processes, and handlers that take time

A recorder only stores orders, a worker only runs handlers, and a replica does both. The handler waits as if it called another service, and the delay ends when it starts.
A separate worker has to claim the deliveries, and a busy process notifies it about 100 times a second at most.

${compared('Handlers at 200 orders per second', [
  ...delays('One process, 60 ms handler', inProduction.oneProcess),
  { label: 'One process, 60 ms handler: CPU time, µs', what: inProduction.oneProcess, figure: total },
  ...delays('A recorder and a worker, empty handler', inProduction.separate200),
  ...delays('Six recorders and a worker, 30 ms handler', inProduction.recorders),
  ...delays('Eight replicas, 400 ms handler', inProduction.replicas),
])}

## Transactional handlers

One process runs five jobs at once. Each updates a row in the transaction that completes the job, so pg-boss has \`transactional: true\` and batches of one.

${compared('One UPDATE per job', [
  ...delays('100 per second', inProduction.transactional),
  { label: 'A backlog, per second', what: backlogs.transactional, figure: 'rate' },
])}

## At saturation

Sixteen connections store orders as fast as they can, while the same process sends.

${compared(
  'As many as possible',
  kinds.flatMap(([work, name]) => [
    { label: `${name}s per second`, what: flatOut(work), figure: 'rate' },
    { label: `${name}: median delay, ms`, what: flatOut(work), figure: 'p50' },
    { label: `${name}: CPU time, µs`, what: flatOut(work), figure: total },
  ]),
)}

## A backlog

The jobs are already stored, and do nothing. A slot runs one job at a time. The handlers of a process have 20 by default, and \`handlers.concurrency\` gives them more.

${compared('Empty jobs per second', [
  { label: 'A handler with default options', what: backlogs.oneProcess, figure: 'rate' },
  { label: '100 handlers with default options', what: backlogs.manyHandlers, figure: 'rate' },
  { label: 'Eight replicas with default options', what: backlogs.replicas, figure: 'rate' },
  { label: 'A handler with 100 slots', what: withSlots, figure: 'rate' },
  { label: 'A channel with 1,000 slots', what: emptyJobs, figure: 'rate' },
])}

This package claims only what its free slots can start, so the rest stays available to other processes. graphile-worker locks 500 jobs ahead, regardless of its slots.
The other queues have 100 slots. In the last row, they have their fastest settings: 24 slots for graphile-worker, and batches for pg-boss.

## Behind PgBouncer

The orders and their handlers now go through PgBouncer in transaction mode, and a proxy adds ${networkDelay} ms to each round trip.

${compared('Behind PgBouncer', [
  { label: 'Saturated: events per second', what: pooledFlatOut, figure: 'rate' },
  { label: '200 per second: median delay, ms', what: pooledAtRate, figure: 'p50' },
  { label: '200 per second: CPU time, µs', what: pooledAtRate, figure: total },
])}

Each queue that listens has one direct connection for it, with the same delay. Here, that is the option [\`listen\`](../operations/deployment.md#pgbouncer). The
other two have no such option and would only poll, so the bench hands them the connection. graphile-worker has
\`preparedStatements: false\`, as its documentation advises. The CPU time of PgBouncer and the proxy is left out. Both columns below have the network delay.

${paired(
  ['nest-deliveries', 'Direct', 'Behind PgBouncer'],
  pooledLines.map(([name, what]) => [
    `${name}: CPU time of PostgreSQL, µs`,
    rounds(what, direct, 'CPU of PostgreSQL'),
    rounds(what, 'ours', 'CPU of PostgreSQL'),
  ]),
)}

## Disk

These bytes stay in tables and indexes after the work is done, until clean-up deletes them. Our event has a subject. graphile-worker keeps no history of its own.

${compared('Bytes on disk', [
  { label: 'A handled event', what: onDisk('handlers'), figure: 'total' },
  { label: 'A sent webhook', what: onDisk('webhooks'), figure: 'total' },
])}

An event outlives its delivery, together with a note of the removal. A webhook's message and its attempts have their own retention. [Sizing](../operations/sizing.md) calculates with these parts:

${table(
  ['Bytes', 'Deleted with the delivery', 'Kept with the message', 'Kept with the event'],
  [
    ['A handled event', ...stored('handlers')],
    ['A sent webhook', ...stored('webhooks')],
  ],
)}

## WAL and clean-up

These figures cover a job from its record to the vacuum after its last deletion, without an order or a subject. Clean-up includes the vacuums.

${compared(
  'The whole life',
  kinds.flatMap(([work, name]) => [
    { label: `${name}: bytes of WAL`, what: wholeLife(work), figure: 'WAL' },
    { label: `${name}: of those, until it is done`, what: wholeLife(work), figure: 'WAL until sent' },
    { label: `${name}: of those, for clean-up`, what: wholeLife(work), figure: 'WAL of clean-up' },
  ]),
)}

${pairs(
  ['nest-deliveries', 'Handler', 'Webhook'],
  [
    [
      "Clean-up's share of PostgreSQL's CPU time, %",
      median(wholeLife('handlers'), 'ours', 'CPU share of clean-up'),
      median(wholeLife('webhooks'), 'ours', 'CPU share of clean-up'),
    ],
  ],
)}

${pairs(
  ['Bytes of WAL', 'By default', 'With the setting'],
  [
    [
      'Handler, [without a history](../operations/sizing.md#many-small-jobs)',
      median(wholeLife('handlers'), 'ours', 'WAL'),
      median(wholeLife('handlers'), withoutHistory, 'WAL'),
    ],
    [
      'Webhook, with `wal_compression = lz4`',
      median(wholeLife('webhooks'), 'ours', 'WAL'),
      median(wholeLife('webhooks'), compressed, 'WAL'),
    ],
  ],
)}

After a checkpoint, PostgreSQL writes each page that it changes into the WAL as a whole. Clean-up comes days after the job, so the bench starts each deletion and each vacuum after a checkpoint.
Jobs are offered at ${jobsPerSecond} per second, with a checkpoint after every ${rounded(jobsPerCheckpoint)}, as a million a day have by default. Webhooks go to 200 tenants. The tables start empty, and data checksums are off.

## Idle

A process with five channels or queues, and nothing to send. Each replica costs this much. Our clean-up, which runs every ten minutes, is left out.

${compared('Idle', [
  { label: 'Statements a minute', what: atRest, figure: 'statements' },
  { label: 'CPU time a minute, ms', what: atRest, figure: total },
  { label: 'Connections', what: atRest, figure: 'connections' },
])}

## Recording

Eight connections commit one row each time, with a delivery or with a plain \`INSERT\` of the same size. Nothing is sent.

${paired(
  ['', 'With a delivery', 'With an INSERT'],
  [['Transactions per second', rounds(recorded, 'ours', 'rate'), rounds(recorded, 'ours', 'with a plain INSERT')]],
)}

Each \`enqueue\` of a [webhook outbox](../webhooks/one-receiver.md) takes a subtransaction, which keeps your transaction usable after a
\`WebhookBusyError\`. While a transaction with more than 64 of them is open, other sessions read more slowly, so commit large imports in parts.
Above \`READ COMMITTED\`, each call also takes a multixact. \`record\` and \`publish\` take neither.

## Webhooks

The backlog is signed and sent over HTTPS with 100 slots. The baseline has no queue and no database.

${paired(
  ['Backlog', 'nest-deliveries', 'undici and an HMAC'],
  [
    ['Webhooks per second', rounds(drained, 'ours', 'rate'), rounds(drained, plain, 'rate')],
    ['CPU time of Node, µs', rounds(drained, 'ours', 'CPU of Node'), rounds(drained, plain, 'CPU of Node')],
  ],
)}

Next, one process publishes 200 webhooks per second and another sends them, while some endpoints fail. The figures are those of the healthy endpoints.

${pairs(
  ['Beside', 'Arrived, %', 'Median delay, ms'],
  [
    [
      '50 of 1,000 endpoints dead, slow or rate-limited',
      median(mixed, troubled, 'arrived'),
      median(mixed, troubled, 'p50'),
    ],
    ['A tenant with 600 dead endpoints', median(tenants, besideDead, 'arrived'), median(tenants, besideDead, 'p50')],
  ],
)}

## Ordering keys

Deliveries with the same key are sent one at a time, and different keys in parallel. pg-boss uses \`key_strict_fifo\`.

${paired(
  ['Backlog, sent per second', 'nest-deliveries', 'Compared'],
  [
    ['100 keys, compared with pg-boss', rounds(hundred, 'ours', 'rate'), rounds(hundred, 'pg-boss', 'rate')],
    [
      '10,000 keys, compared with no keys',
      rounds(thousands, 'ours', 'rate'),
      rounds(thousands, 'without keys', 'rate'),
    ],
  ],
)}

## Large tables and backups

Each row compares the same work without and with the burden. A backup holds a snapshot, which keeps PostgreSQL from removing old row
versions. Those rows record 1,000 deliveries per second in 50 lanes, and measure the end of the backup. The row with blocked keys includes work
that is done only once: workers mark each delivery behind a failed one, so that later claims skip its key.

${paired(
  ['', 'Without', 'With'],
  [
    ...['1,000,000 finished', '1,000,000 scheduled', '100,000 failed', '1,000 blocked keys of 100'].map(backlogBeside),
    backup('Sent per second', 'before', 'at its end'),
    backup('CPU time of PostgreSQL in µs', 'CPU before', 'CPU at its end'),
    backup('99th percentile of the delay in ms', 'p99 before', 'p99 at its end'),
  ],
)}

## How it was measured

- Node, PostgreSQL and the receiver share one machine, so only the PgBouncer tables have a network delay. Payloads have 300 bytes.
- Each queue has its own process and database. They take turns, so that other load affects all of them. 
- CPU time leaves out vacuum and the later deletion of old rows, which [have their own table](#wal-and-clean-up). This package and pg-boss keep finished rows; graphile-worker and BullMQ, with \`removeOnComplete\`, delete them.
- pg-boss fetches batches of 1,000 with two workers, and its maintenance is off. graphile-worker has a local queue of 500, batched completion and generic plans, and
  its \`add_job\` is prepared on direct connections of \`pg\`. While orders arrive, it gathers completions for 250 ms, and has 100 slots, as BullMQ does. This package has its default options.
- At everyday rates and at saturation, each process first warms up with ${rounded(warmUpOrders)} orders. Several processes share that number, and the machine's cores.
- Absolute figures vary between runs, and more between machines. Compare within a row, and measure your own machine with \`npm run bench\` in a
  clone of the repository. \`--help\` lists further parts, such as imports, RabbitMQ, and the dashboard during an outage. [The bench's README](../../test/bench/README.md) has its limits and aims.

${environment(result)}
`;
}

/** The load of the machine distorts delays far more than ratios of CPU time. */
function carefulTable({ measured }: Result): string {
  const load = othersOf(measured.filter(({ part }) => part === 'careful')).median;
  const isBusy = load > quietCores;
  const figures = Object.entries({ [total]: 'CPU time', ...(!isBusy && { p50: 'median delay' }) });
  const rows = everydayRates.flatMap((rate) =>
    figures.flatMap(([figure, label]) => {
      const roundsOfSender = (sender: string) => roundsOf(measured, besideCareful(rate), sender, figure);
      const ours = roundsOfSender('ours');
      const ratios = [graphile, careful].map((sender) => ratioWithRange(pairedRatios(roundsOfSender(sender), ours)));
      return ours.length > 0 ? [[`${rate} per second: ${label}`, ...ratios]] : [];
    }),
  );
  const text = table(['Compared with nest-deliveries', 'Plain sender', 'Careful sender'], rows);
  return isBusy
    ? `${text}\n\nOther processes kept ${rounded(load)} cores busy during these rounds, so the delays are left out, and the plain sender's ratios can differ from those above.`
    : text;
}

function environment({ at, command, seconds, machine, server, contenders, measured }: Result): string {
  // The careful sender's table states its own load.
  const others = othersOf(measured.filter(({ part }) => part !== 'careful' && part !== 'life'));
  return table(
    ['Run', `${at.slice(0, 10)}, ${code(command)}, ${Math.round(seconds / 60)} minutes`],
    [
      ['Machine', `${machine.cores} cores of ${machine.cpu}, ${machine.memoryGiB} GiB, ${machine.system}`],
      ['Other processes', `${rounded(others.median)} cores busy (median of all runs), ${rounded(others.most)} at most`],
      ['PostgreSQL', list(server)],
      ['Packages', list(contenders)],
    ],
  );
}

const list = (entries: Readonly<Record<string, string>>): string =>
  Object.entries(entries)
    .map(([name, value]) => `${code(name)} ${value}`)
    .join(', ');
