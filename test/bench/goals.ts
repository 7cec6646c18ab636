/** The goal of a ratio, where higher is better, or of a count or cost, where lower is better. */
export interface Goal {
  readonly about: string;
  /** The limit that no change may cross. Only counts and costs have one. */
  readonly must: number | undefined;
  readonly aim: number;
  readonly isCount?: boolean;
}

/** The must of each rate, CPU time and median delay: its ratio to the last release in the same run. */
export const minRatioToRelease = 0.9;

const aimAt = (aim: number, about: string): Goal => ({ must: undefined, aim, about });
const count = (must: number | undefined, aim: number, about: string): Goal => ({ must, aim, about, isCount: true });

export const goals = {
  email_call: aimAt(1, 'Median time in the call that queues an email: untuned graphile-worker / ours'),
  email_delay: aimAt(0.8, 'Median delay of an email, at 20 per second: untuned graphile-worker / ours'),
  email_backlog_cpu: aimAt(1, 'CPU time per email of a backlog: untuned graphile-worker / ours'),
  job_delay: aimAt(1, 'Median delay of a 50 ms job, at 20 per second: untuned graphile-worker / ours'),
  job_backlog: aimAt(0.9, 'Run per second, a backlog of 50 ms jobs: ours / untuned graphile-worker'),
  ordered_job_delay: aimAt(1, 'Median delay of a 50 ms job with an ordering key: untuned graphile-worker / ours'),
  ordered_job_backlog: aimAt(1, 'Run per second, 50 ms jobs with 100 ordering keys: ours / untuned graphile-worker'),
  webhook_20_cpu: aimAt(1.2, 'CPU time per order and webhook, at 20 per second: graphile-worker / ours'),
  webhook_20_delay: aimAt(1.3, 'Median delay of a webhook, at 20 per second: graphile-worker / ours'),
  webhook_200_cpu: aimAt(1.2, 'CPU time per order and webhook, at 200 per second: graphile-worker / ours'),
  webhook_200_delay: aimAt(1.2, 'Median delay of a webhook, at 200 per second: graphile-worker / ours'),
  careful_20_cpu: aimAt(1, 'CPU time per order and webhook, at 20 per second: the careful sender / ours'),
  careful_200_cpu: aimAt(1, 'CPU time per order and webhook, at 200 per second: the careful sender / ours'),
  handler_wal: count(undefined, 4.8, 'KB of WAL per handled event, from its record to its last vacuum'),
  webhook_wal: count(undefined, 8, 'KB of WAL per webhook, from its publication to its last vacuum'),
  webhook_20_statements: count(2, 1.4, "Statements per webhook outside the order's transaction, at 20 per second"),
  handler_20_cpu: aimAt(1.2, 'CPU time per event, one handler at 20 per second: graphile-worker / ours'),
  handler_20_delay: aimAt(1.5, 'Median delay, one handler at 20 per second: graphile-worker / ours'),
  handler_200_cpu: aimAt(1.3, 'CPU time per event, one handler at 200 per second: graphile-worker / ours'),
  handler_200_delay: aimAt(1.5, 'Median delay, one handler at 200 per second: graphile-worker / ours'),
  handler_flat_out_cpu: aimAt(1.3, 'CPU time per event, one handler at saturation: graphile-worker / ours'),
  handler_flat_out_delay: aimAt(2, 'Median delay, one handler at saturation: graphile-worker / ours'),
  emit_cpu: aimAt(1.3, 'CPU time per event, without a transaction: graphile-worker / ours'),
  emit_delay: aimAt(1.5, 'Median delay, without a transaction: graphile-worker / ours'),
  typeorm_cpu: aimAt(1.3, 'CPU time per event, with TypeORM: graphile-worker / ours'),
  typeorm_delay: aimAt(1.5, 'Median delay, with TypeORM: graphile-worker / ours'),
  prisma_cpu: aimAt(1, 'CPU time per event, with Prisma: graphile-worker / ours'),
  prisma_delay: aimAt(1, 'Median delay, with Prisma: graphile-worker / ours'),
  separate_cpu: aimAt(1, 'CPU time per event, with a separate worker: graphile-worker / ours'),
  separate_delay: aimAt(1, 'Median delay, with a separate worker: graphile-worker / ours'),
  separate_20_delay: aimAt(1, 'Median delay, with a separate worker at 20 per second: graphile-worker / ours'),
  separate_20_spread: count(2, 1.5, 'Our delay with a separate worker at 20 per second: p90 / median'),
  busy_delay: aimAt(1, 'Median delay, a 60 ms handler in one process: graphile-worker / ours'),
  busy_cpu: aimAt(1, 'CPU time per event, a 60 ms handler in one process: graphile-worker / ours'),
  recorders_delay: aimAt(0.33, 'Median delay, six recorders and a 30 ms handler: graphile-worker / ours'),
  recorders_p99: aimAt(0.3, 'p99 of the delay, six recorders and a 30 ms handler: graphile-worker / ours'),
  replicas_p99: aimAt(0.56, 'p99 of the delay, eight replicas and a 400 ms handler: graphile-worker / ours'),
  replicas_delay: aimAt(0.47, 'Median delay, eight replicas and a 400 ms handler: graphile-worker / ours'),
  transactional_delay: aimAt(1, 'Median delay, a transactional handler at 100 per second: pg-boss / ours'),
  transactional_p99: aimAt(1, 'p99 of the delay, a transactional handler at 100 per second: pg-boss / ours'),
  transactional_vs_pgboss: aimAt(1.5, 'Run per second, a backlog of transactional UPDATEs: ours / pg-boss'),
  handler_backlog: aimAt(1, "Run per second, a handler's backlog with default options: ours / graphile-worker"),
  many_handlers_backlog: aimAt(1, 'Run per second, a backlog of 100 handlers: ours / graphile-worker'),
  replicas_backlog: aimAt(1, "Run per second, a handler's backlog with eight replicas: ours / graphile-worker"),
  handler_backlog_100: aimAt(1, "Run per second, a handler's backlog with 100 slots: ours / graphile-worker"),
  backlog_cpu_vs_untuned: aimAt(1, 'CPU time per job of a backlog, default options: untuned graphile-worker / ours'),
  batch_cpu_vs_graphile: aimAt(0.4, 'CPU time per job of a backlog: tuned graphile-worker / ours with batchSize: 500'),
  batch_cpu_vs_pgboss: aimAt(1, 'CPU time per job of a backlog in batches: pg-boss / ours'),
  transactional_batch_cpu: count(0.15, 0.06, 'CPU time per transactional job: with batchSize: 100 / without'),
  transactional_batch_vs_pgboss: aimAt(1, 'CPU time per transactional job, in batches of 100: pg-boss / ours'),
  pooled_200_cpu: count(1.5, 1.1, 'CPU time of PostgreSQL per order, at 200 per second: behind PgBouncer / direct'),
  pooled_flat_out_cpu: count(1.5, 1.1, 'CPU time of PostgreSQL per order, at saturation: behind PgBouncer / direct'),
  pooled_rate_vs_graphile: aimAt(1, 'Orders per second behind PgBouncer: ours / graphile-worker'),
  pooled_rate_vs_pgboss: aimAt(1, 'Orders per second behind PgBouncer: ours / pg-boss'),
  pooled_delay_vs_graphile: aimAt(1, 'Median delay of a handler behind PgBouncer: graphile-worker / ours'),
  ordered_import: count(5, 1, "Time for 3,000 ordered events: in recorder.transaction / in TypeORM's transaction"),
  situation_time: count(undefined, 200, 'Median ms to read the situation beside 50,000 retries'),
  situation_time_ordered: count(undefined, 200, 'The same with an ordering key for each retry'),
  idle_statements: count(110, 75, 'Statements a minute of an idle process with five channels'),
  whole_way_vs_pgboss: aimAt(1.1, 'CPU time per order and webhook, until it has arrived: pg-boss / ours'),
  whole_way_vs_graphile: aimAt(1.5, 'CPU time per order and webhook, until it has arrived: graphile-worker / ours'),
  publish_many: aimAt(10, 'CPU time of PostgreSQL per message: published one by one / 1,000 in a call'),
  many_hosts: aimAt(0.9, 'CPU time of Node per webhook: to one host / to 1,000 that keep connections'),
  waiting_lanes: aimAt(0.95, 'Sent per second: beside 100,000 lanes with nothing due / without them'),
  format_cpu: aimAt(
    0.84,
    'CPU time of Node per webhook of a backlog: without a format / with filter, body and headers',
  ),
  webhook_cpu_vs_undici: aimAt(0.6, 'CPU time of Node per signed webhook: undici and an HMAC / ours'),
  held_lanes: aimAt(0.9, 'CPU time of PostgreSQL per delivery, 100,000 lanes: none held / 95 % held'),
  record_overhead: aimAt(0.9, 'Transactions per second: with a delivery / with a plain INSERT of equal size'),
  drain_vs_pgboss: aimAt(1.6, 'Sent per second: ours / pg-boss'),
  drain_vs_graphile: aimAt(1, 'Sent per second: ours / graphile-worker'),
  subscribed_delay: count(50, 20, 'Median ms from a commit to a subscribed handler, at 20 per second'),
  ordered_100_vs_pgboss: aimAt(1.5, 'Sent per second, 100 ordering keys: ours / pg-boss'),
  ordered_10k_vs_unordered: aimAt(0.6, 'Sent per second: with 10,000 ordering keys / without'),
  rabbitmq_vs_confirms: aimAt(0.6, 'Published to RabbitMQ per second: ours / a plain confirm channel'),
  backlog: aimAt(0.95, 'Sent per second: beside up to a million other deliveries / without them'),
  held_snapshot: aimAt(0.97, 'Sent per second of 1,000, with lanes: while a backup holds a snapshot / before'),
  held_snapshot_delay: aimAt(1, 'Median delay after a snapshot was held for three minutes: graphile-worker / ours'),
  start_cpu: count(2.3, 1, 'CPU time that the package adds to a start: ours / pg-boss'),
  admin_pages: aimAt(0.8, 'p95 of a page of the dashboard, the worst of all: 1,000 deliveries / 1,250,000'),
  handler_pages: count(300, 150, 'Median ms of the slowest page or tab, with 100 handlers and 1,100,000 deliveries'),
  handler_pages_stopped: count(undefined, 300, 'The same for the table while no worker runs any handler'),
} satisfies Readonly<Record<string, Goal>>;

export type GoalName = keyof typeof goals;
