import {
  type DeliveryConditions,
  type DeliveryOperations,
  type DeliverySummary,
  handlerOf,
  read,
} from '../../../operations/src';
import { hasHandlers, inboxSenderOf, scheduleDestination } from '../../../queue/src';
import { readConditions, conditionFlags, jsonFlag } from '../base/shared-flags';
import { OperationsCommand } from '../base/operations-command';
import { cappedCountText, isTerminal, print, printJson, printNote } from '../output';
import { outputDrained, PagedJson, PagedTable } from '../paged-output';
import { printDeliveryList } from '../delivery-list';
import { formatDuration, statusLabel } from '../delivery-text';
import type { Flags } from '../base/flags';

/**
 * Whether a delivery is a failed handler's run for a recorded event, which could have a subject. Ticks and inbox
 * messages have no `deliveryEvent` that could give them one.
 */
function isFailedJob(delivery: DeliverySummary): boolean {
  const { status, destination } = delivery;
  const handler = handlerOf(delivery);
  if (status !== 'failed' || handler === undefined) return false;
  return destination !== scheduleDestination(handler) && inboxSenderOf(destination) === undefined;
}

/** An optional column of `list` in a file or pipe, which is left out if all of its cells are known to be empty. */
interface Column {
  readonly heading: string;
  readonly cell: (delivery: DeliverySummary) => unknown;
}

/** The optional columns that `list` prints by default. Scripts cut them by position, so further columns need a flag. */
const defaultColumns: readonly Column[] = [
  { heading: 'RECEIVER', cell: ({ lane, receiverName }) => lane && receiverName },
  { heading: 'TYPE', cell: ({ title }) => title },
  { heading: 'SUBJECT', cell: ({ subject }) => subject },
];

/** The optional columns that `list` prints with `--state` or `--handler`. */
const handlerRunColumns: readonly Column[] = [
  { heading: 'STATE', cell: ({ state }) => state },
  { heading: 'HANDLER', cell: handlerOf },
  { heading: 'TOOK', cell: ({ durationMs }) => formatDuration(durationMs) },
  {
    heading: 'RECEIVER',
    cell: ({ channel, lane, receiverName }) => (hasHandlers(channel) ? null : lane && receiverName),
  },
  ...defaultColumns.slice(1),
];

/** How many deliveries are read before they are printed. */
const pageSize = 1_000;

/** The deliveries that are printed together. */
interface PrintedPage {
  readonly deliveries: readonly DeliverySummary[];
  readonly next: string | undefined;
  readonly isLast: boolean;
}

const listFlags = {
  ...conditionFlags,
  '--limit <number>': { help: 'maximum number, up to 100000', byDefault: '100' },
  '--after <cursor>': 'continue after this value, printed by the previous list',
  '--count': 'only count them',
  ...jsonFlag,
};

/** `list`: lists matching deliveries, newest first. */
export class ListCommand extends OperationsCommand {
  protected readonly usage = 'list';
  protected readonly description = 'List deliveries, newest first; with --state scheduled, soonest first';
  protected readonly flags = listFlags;

  protected async perform(_args: string[], flags: Flags<typeof listFlags>): Promise<void> {
    const conditions = readConditions(flags);
    const limit = read.wholeNumber(flags.limit, 'limit', 1, 100_000);
    const operations = await this.operations();
    if (flags.count) {
      const counted = await this.withResponseTimeout(operations.count(conditions));
      return flags.json ? printJson(counted) : print(`${cappedCountText(counted)}\n`);
    }
    const json = flags.json ? new PagedJson() : undefined;
    const printText = isTerminal() ? printForTerminal : scriptPrinter(conditions);
    const seen = { any: false, failedJob: false, subject: false };
    let next: string | undefined;
    for await (const page of this.readPages(operations, conditions, limit, flags.after)) {
      const { deliveries } = page;
      if (json) json.print(deliveries);
      else if (deliveries.length > 0) printText(page);
      seen.any ||= deliveries.length > 0;
      seen.failedJob ||= deliveries.some(isFailedJob);
      seen.subject ||= deliveries.some(({ subject }) => subject);
      next = page.next;
      await outputDrained();
    }
    if (!seen.any) await this.suggestNames(operations, conditions);
    if (json) return json.end(next);
    if (!seen.any) return print('No delivery matches.\n');
    if (next !== undefined) print(`More with --after ${next}\n`);
    if (conditions.status === 'failed' && seen.failedJob && !seen.subject) {
      printNote('To see what each job is about, set the option subject of deliveryEvent. It applies to new events.');
    }
  }

  /** Reads up to `limit` deliveries. Each page but the last is full, even if a search has stopped early. */
  private async *readPages(
    operations: DeliveryOperations,
    conditions: DeliveryConditions,
    limit: number,
    after: string | undefined,
  ): AsyncGenerator<PrintedPage> {
    let deliveries: DeliverySummary[] = [];
    let next = after;
    let remaining = limit;
    for (;;) {
      const size = Math.min(pageSize - deliveries.length, remaining);
      const found = await this.withResponseTimeout(operations.list({ ...conditions, limit: size, after: next }));
      deliveries.push(...found.deliveries);
      remaining -= found.deliveries.length;
      next = found.next;
      const isLast = next === undefined || remaining === 0;
      if (!isLast && deliveries.length < pageSize) continue;
      yield { deliveries, next, isLast };
      if (isLast) return;
      deliveries = [];
    }
  }
}

const printForTerminal = ({ deliveries }: PrintedPage): void => printDeliveryList(deliveries);

/** Returns a function that prints one line with all columns for each delivery of a page. */
function scriptPrinter({ state, handler }: DeliveryConditions): (page: PrintedPage) => void {
  let columns = state || handler ? handlerRunColumns : defaultColumns;
  let table: PagedTable | undefined;
  return ({ deliveries, isLast }) => {
    if (!table && isLast) columns = columns.filter(({ cell }) => deliveries.some((delivery) => cell(delivery)));
    table ??= new PagedTable([
      'CREATED',
      'STATUS',
      'CHANNEL',
      'DESTINATION',
      'KEY',
      'ATTEMPTS',
      'ERROR',
      'DUE',
      ...columns.map(({ heading }) => heading),
      'ID',
    ]);
    table.print(
      deliveries.map((row) => [
        row.createdAt,
        row.inFlight ? 'in flight' : statusLabel(row),
        row.channel,
        row.destination,
        row.orderingKey,
        row.attempts,
        row.lastError,
        row.status === 'pending' ? row.dueAt : null,
        ...columns.map(({ cell }) => cell(row)),
        row.id,
      ]),
    );
  };
}
