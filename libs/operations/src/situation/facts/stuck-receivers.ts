import { Injectable } from '@nestjs/common';
import { readFailure, type StuckRow } from '../../../../monitoring/src';
import { OwnDatabase, Queue } from '../../../../queue/src';
import { Descriptions } from '../../describe/descriptions';
import { type DeliverySummary, summaryColumns } from '../../find/views';
import type { StuckFacts } from './facts';
import { earliest, sumBy } from '../rules/finding';

/** Number of groups whose kind of delivery is looked up. */
const maxTitleLookups = 30;

const deliveryCount = ({ waiting, failed }: StuckRow): number => waiting + failed;
const isRejection = ({ error }: StuckRow): boolean => readFailure(error ?? '').fault === 'message';

/** Sums up the stuck deliveries of each receiver, and finds out whether they are of one kind. */
@Injectable()
export class StuckReceivers {
  constructor(
    private readonly database: OwnDatabase,
    private readonly descriptions: Descriptions,
    private readonly queue: Queue,
  ) {}

  async summarize(rows: readonly StuckRow[]): Promise<StuckFacts[]> {
    const largestFirst = rows.toSorted((a, b) => deliveryCount(b) - deliveryCount(a));
    const titles = await this.readTitles(largestFirst);
    const byReceiver = new Map<string, StuckRow[]>();
    for (const row of largestFirst) {
      const key = `${row.channel} ${row.lane}`;
      if (!byReceiver.get(key)?.push(row)) byReceiver.set(key, [row]);
    }
    return [...byReceiver.values()].flatMap((all) => {
      // If a receiver gets only what it rejects for a minute, that looks like an outage. A real one hits all kinds.
      const groups = all.filter((row) => !row.isLeftover || (isRejection(row) && titles.get(row)));
      return groups.length === 0 ? [] : mergeStuckRows(groups, titles, groups.length < all.length);
    });
  }

  private async readTitles(rows: readonly StuckRow[]): Promise<Map<StuckRow, string | null>> {
    const isAnswered = (row: StuckRow): boolean => readFailure(row.error ?? '').cause === 'answer';
    const candidates = rows
      .filter((row) => row.overtaken > 0 && (row.isLeftover ? isRejection(row) : isAnswered(row)))
      .slice(0, maxTitleLookups);
    if (candidates.length === 0) return new Map();
    const text = `SELECT ${summaryColumns} FROM ${this.queue.schema}.deliveries d WHERE d.id = ANY ($1::uuid[])`;
    const sample = await this.database.rows<DeliverySummary>(text, [candidates.flatMap((row) => row.sample)]);
    const described = await this.descriptions.of(sample);
    return new Map(candidates.map((row) => [row, commonTitle(row.sample.map((id) => described.get(id)?.title ?? null))]));
  }
}

const commonTitle = (titles: readonly (string | null)[]): string | null => (new Set(titles).size === 1 ? titles[0]! : null);

/** @param groups of one receiver, the largest first */
function mergeStuckRows(groups: readonly StuckRow[], titles: Map<StuckRow, string | null>, hasLeftovers: boolean): StuckFacts {
  const { channel, lane, error, lastSuccessAt } = groups[0]!;
  const sum = (of: (row: StuckRow) => number): number => sumBy(groups, of);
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
