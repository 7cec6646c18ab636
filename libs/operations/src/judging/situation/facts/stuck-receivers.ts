import { Injectable } from '@nestjs/common';
import { readFailure, type StuckRow } from '../../../../../monitoring/src';
import { OwnDatabase, Queue } from '../../../../../queue/src';
import { Descriptions } from '../../../reading/describe/descriptions';
import { type DeliverySummary, summaryColumns } from '../../../core/views';
import { earliest, groupBy, isNonEmpty, type NonEmpty, sumBy } from '../lists';
import type { StuckFacts } from './facts';

/** The maximum number of groups of stuck deliveries whose title, such as their event type, is looked up. */
const maxTitleLookups = 30;

const deliveryCount = ({ waiting, failed }: StuckRow): number => waiting + failed;
/** Whether the error of these deliveries blames the message, such as 400, and not the receiver. */
const isRejection = ({ error }: StuckRow): boolean => readFailure(error ?? '').fault === 'message';

/** Sums up the stuck deliveries of each receiver, and finds out whether they are of one kind. */
@Injectable()
export class StuckReceivers {
  constructor(
    private readonly database: OwnDatabase,
    private readonly descriptions: Descriptions,
    private readonly queue: Queue,
  ) {}

  /** Merges the rows of stuck deliveries, one for each receiver and error, into the facts of each receiver. */
  async summarize(rows: readonly StuckRow[]): Promise<StuckFacts[]> {
    const largestFirst = rows.toSorted((a, b) => deliveryCount(b) - deliveryCount(a));
    const titles = await this.readTitles(largestFirst);
    return groupBy(largestFirst, ({ channel, lane }) => `${channel} ${lane}`).flatMap((all) => {
      // If a receiver gets only what it rejects for a minute, that looks like an outage. A real one hits all kinds.
      const groups = all.filter((row) => !row.isLeftover || (isRejection(row) && titles.get(row)));
      return isNonEmpty(groups) ? mergeStuckRows(groups, titles, groups.length < all.length) : [];
    });
  }

  /** Looks up the title that the sampled deliveries of each row share, if the receiver has accepted others. */
  private async readTitles(rows: readonly StuckRow[]): Promise<Map<StuckRow, string | null>> {
    const isAnswered = (row: StuckRow): boolean => readFailure(row.error ?? '').cause === 'answer';
    const candidates = rows
      .filter((row) => row.overtaken > 0 && (row.isLeftover ? isRejection(row) : isAnswered(row)))
      .slice(0, maxTitleLookups);
    if (candidates.length === 0) return new Map();
    const text = `SELECT ${summaryColumns} FROM ${this.queue.schema}.deliveries d WHERE d.id = ANY ($1::uuid[])`;
    const sample = await this.database.rows<DeliverySummary>(text, [candidates.flatMap((row) => row.sample)]);
    const described = await this.descriptions.describeAll(sample);
    return new Map(
      candidates.map((row) => [row, commonTitle(row.sample.map((id) => described.get(id)?.title ?? null))]),
    );
  }
}

/** Returns the title that all have, or null if they differ. */
const commonTitle = (titles: readonly (string | null)[]): string | null =>
  new Set(titles).size === 1 ? titles[0]! : null;

/** Sums up the groups of stuck deliveries of one receiver, which must be sorted with the largest first. */
function mergeStuckRows(
  groups: NonEmpty<StuckRow>,
  titles: Map<StuckRow, string | null>,
  hasLeftovers: boolean,
): StuckFacts {
  const [{ channel, lane, error, lastSuccessAt }] = groups;
  const sum = (getCount: (row: StuckRow) => number): number => sumBy(groups, getCount);
  // Three new deliveries that fail since the last success point to an outage, even if others were stuck before.
  const newFailures = sum((row) => (isRejection(row) ? 0 : row.newer));
  return {
    channel,
    lane: lane || null,
    error,
    errorsDiffer: groups.some((row) => row.error !== error),
    title: commonTitle(groups.map((row) => titles.get(row) ?? null)),
    waiting: sum((row) => row.waiting),
    blocking: sum((row) => row.blocking),
    failed: sum((row) => row.failed),
    blocked: sum((row) => row.blocked),
    acceptsOthers: sum((row) => row.overtaken) > sum(deliveryCount) / 2 && newFailures < 3,
    hasLeftovers,
    inherits: groups.some((row) => row.inherits),
    sample: groups.flatMap((row) => row.sample),
    since: earliest(groups.map((row) => row.since))!,
    next: earliest(groups.map((row) => row.next)),
    lastSuccessAt,
  };
}
