import type { StepRead } from '../growth/support/reads';
import { shopConnections } from './shop';

/** The deliveries beside which a round runs. They bring at least 400 rows into each table that grows. */
export const unrelatedDeliveries = 6_000;

/** How many rows one step of a plan may read. No statement of a round needs this many. */
const maxRows = 250;

/** The same for a survey. It may look at each row once or twice, but not once for each receiver. */
const maxSurveyRows = 2 * unrelatedDeliveries;

/** The pages of one index scan that skips a column. The entries that it walks past don't count as rows. */
const maxPagesPerScan = 6;

/** Code on the operators' connections whose job is to count what waits, to search texts or to list all receivers. */
const surveyingCallers = [
  /^monitoring\/counter\/(reading|queue-counter)$/,
  /^operations\/judging\/(situation|overview|handlers)\//,
  /^operations\/reading\/(channels\/channel-names|search\/(search|stored-spellings)|list\/recipient-shapes|describe\/receiver-(finder|names))$/,
  /^operations\/changing\/replay\/replay-(planner|steps)$/,
  /^queue\/channels\/applications\/mismatches$/,
];

/** Single statements that read other rows on purpose. */
const surveyingStatements = {
  'clean-up pages through the ordering keys': /^SELECT o.channel, o.ordering_key, o.last_recorded_at/,
  'clean-up visits each tenant and endpoint': /^WITH RECURSIVE [te] AS .* DELETE FROM /,
  'clean-up visits each lane with parked deliveries': /^WITH RECURSIVE parked AS /,
  'clean-up finds idle receivers and rate limits without an index': /DELETE FROM \S+(delivery_receivers|webhook_paces)/,
  'erasing an address searches the payloads of all events': /^WITH found AS .* FROM \S+events e .*'toHash'/,
  "a throttled backlog searches its channel's index entries for new emails": /d\.due_at < d\.waiting_since \+ interval/,
  'the sample of a minute counts what waits': /delivery_counts AS c \(channel, lane, at, due\)|^SELECT total\.backlog/,
  'old purges are compared with the latest 1,000 events': /^DELETE FROM \S+delivery_purges/,
  "an endpoint's log reads its latest 1,000 attempts": /^SELECT a.message_id, .* FROM \S+webhook_attempts a/,
};

/** The two bulk steps that end the holds of the deliveries that they retry or restore. */
const readsAllHolds = ({ callers, step }: StepRead): boolean =>
  callers.includes('operations/changing/background/operation-runner') && step.includes('delivery_lanes');

/**
 * A process lists all failing receivers every ten minutes, and up to five seconds after its first attempt in a channel.
 * So that list can fall into any round. The updates in between, which share its statement, have the usual limit.
 */
const listsAllFailingReceivers = ({ callers, step }: StepRead): boolean =>
  callers.includes('monitoring/reports/receiver-reports') && step.includes("failing_since >= '-infinity'");

const isSurvey = ({ callers, statement }: StepRead): boolean =>
  callers.some((file) => surveyingCallers.some((pattern) => pattern.test(file))) ||
  Object.values(surveyingStatements).some((pattern) => pattern.test(statement));

function readsTooMuch(step: StepRead): boolean {
  if (isSurvey(step) || readsAllHolds(step) || listsAllFailingReceivers(step)) return step.rows > maxSurveyRows;
  return step.rows > maxRows || (step.skipsColumn && step.pages > maxPagesPerScan * step.loops + 2 * step.rows);
}

/** Whether a step belongs to recording, sending or clean-up, as opposed to operators and monitoring. */
export const isOfApplication = ({ connection }: StepRead): boolean =>
  [shopConnections, 'nest-deliveries', 'nest-deliveries inbox'].includes(connection);

/** Describes the worst step of each statement that has read too much. Returns an empty string if all are fine. */
export function describeExcess(steps: readonly StepRead[]): string {
  const worstLast = steps.filter(readsTooMuch).toSorted((a, b) => a.rows - b.rows);
  const worstByStatement = new Map(worstLast.map((step) => [step.statement, step]));
  const lines = [...worstByStatement.values()].map(
    ({ rows, pages, loops, step, statement, connection, callers }) =>
      `${rows} rows and ${pages} pages in ${loops} × ${step}\n  in ${statement.slice(0, 200)}\n  from ${connection}: ${callers.join(', ')}`,
  );
  return lines.join('\n');
}
