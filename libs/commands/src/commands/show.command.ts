import {
  type DeliveryDetail,
  type DeliverySummary,
  type EventView,
  handlerOf,
  isFilteredError,
  withoutPayload,
} from '../../../operations/src';
import { hasHandlers, InvalidRequestError } from '../../../queue/src';
import type { OneArgument } from '../base/command';
import { OperationsCommand } from '../base/operations-command';
import { print, printFields, printJson, printStack, printTable } from '../output';
import { deliveryCells, deliveryHeadings } from './search.command';
import { formatDuration, statusLabel } from '../delivery-text';
import type { Flags } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

/** Whether a delivery is postponed: its state is `due`, but its due time is in the future. */
const isPostponed = ({ state, dueAt }: DeliverySummary): boolean => state === 'due' && dueAt > new Date();

const showFlags = {
  '--payload': 'include payload, output, recipient and error messages, which can contain personal data',
  '--raw': 'print only the exact body of a webhook or a received message',
  ...jsonFlag,
};

/** `show`: shows the details of a delivery. */
export class ShowCommand extends OperationsCommand {
  protected readonly usage = 'show <id>';
  protected readonly description = 'Show a delivery, its attempts and what it waits for';
  protected readonly flags = showFlags;

  protected async perform([id]: OneArgument, flags: Flags<typeof showFlags>): Promise<void> {
    const operations = await this.operations();
    const found = await this.withResponseTimeout(operations.show(id));
    if (flags.raw) return printBody(found);
    const delivery = flags.payload ? found : withoutPayload(found);
    if (flags.json) return printJson(delivery);
    printFields(deliveryFields(delivery, flags.payload === true));
    const siblings = delivery.message?.deliveries ?? [];
    if (siblings.length > 1) {
      print('\n');
      const ofHandlers = siblings.every(({ receiver }) => hasHandlers(receiver.channel));
      printTable(ofHandlers ? deliveryHeadings.with(0, 'HANDLER') : deliveryHeadings, siblings.map(deliveryCells));
    }
    if (delivery.attemptRows.length > 0) {
      print('\n');
      printTable(
        ['ATTEMPT', 'OUTCOME', 'ERROR', 'STARTED', 'ENDED'],
        delivery.attemptRows.map((row) => [
          row.number,
          isFilteredError(delivery.channel, row.error) ? 'filtered' : row.outcome,
          row.error,
          row.startedAt,
          row.endedAt,
        ]),
      );
    }
    for (const { number, stack } of delivery.attemptRows) {
      if (stack === undefined) continue;
      print(`\nAttempt ${number}:\n`);
      printStack(stack);
    }
    const thrown = found.attemptRows.filter(({ place }) => place);
    if (flags.payload && thrown.length > 0 && thrown.every(({ stack }) => stack === undefined)) {
      print('\nThe module option errorDetails keeps the message and the stack of errors.\n');
    }
    if (delivery.operations.length > 0) {
      print('\n');
      printTable(['OPERATION', 'ACTOR', 'AT'], delivery.operations.map(operationRow));
    }
  }
}

/**
 * Prints the body of a webhook or received message for `show --raw`. A terminal gets it with control characters
 * escaped, and a pipe or a file gets the exact bytes.
 */
function printBody({ body }: DeliveryDetail): void {
  if (!body) {
    const rule = 'needs a stored webhook or received message, and a command line with your WebhooksModule and handlers';
    throw new InvalidRequestError('raw', rule);
  }
  if (process.stdout.isTTY) print(`${body.text}\n`);
  else process.stdout.write(Buffer.from(body.text, body.encoding));
}

/** Returns the cells for an operator's change to a delivery, in the table that `show` prints. */
const operationRow = ({ type, actor, occurredAt }: EventView): unknown[] => [type, actor, occurredAt];

/** Returns the labels and values that `show` prints for a delivery. */
function deliveryFields(delivery: DeliveryDetail, withPayload: boolean): [string, unknown][] {
  const { blockedBy, event } = delivery;
  const run: [string, unknown][] = [
    ['handler', handlerOf(delivery) ?? null],
    ['priority', delivery.priority ?? null],
    ['key taken by', delivery.dedupeKeyTakenBy ?? null],
    ['started', delivery.startedAt],
    ['waited', formatDuration(delivery.waitedMs)],
    ['took', formatDuration(delivery.durationMs)],
    ['process', delivery.process],
  ];
  const always: [string, unknown][] = [
    ['id', delivery.id],
    ['status', delivery.inFlight ? 'pending, in flight' : statusLabel(delivery)],
    ['state', delivery.state],
    ['channel', delivery.channel],
    ['type', delivery.title],
    ['subject', delivery.subject],
    ['customer', delivery.customer],
    ['receiver', delivery.lane && delivery.receiverName],
    ['message', delivery.message?.id],
    ['key', delivery.message?.key],
    ['destination', delivery.destination],
    ['lane', delivery.lane],
    ['ordering key', delivery.orderingKey],
    ['blocked by', blockedBy && `${blockedBy.id} (${blockedBy.status}, ${blockedBy.lastError ?? 'no error yet'})`],
    ['attempts', delivery.attempts],
    ['last error', delivery.lastError],
    ['thrown in', delivery.attemptRows.findLast(({ error }) => error === delivery.lastError)?.place],
    ['created', delivery.createdAt],
    ['due', delivery.status === 'pending' ? delivery.dueAt : null],
    ...(isPostponed(delivery) ? [['postponed until', delivery.dueAt] satisfies [string, unknown]] : []),
    ['retried', delivery.retriedAt],
    ...run.filter(([, value]) => value !== null),
    ['ended', delivery.settledAt],
    ['deadline', delivery.deadline],
    ['event', event && `${event.type} ${event.id}`],
  ];
  if (!withPayload) return always;
  const content: [string, unknown][] = delivery.content === null ? [] : [['content', delivery.content]];
  const output: [string, unknown][] = delivery.output === null ? [] : [['output', delivery.output]];
  return [...always, ['recipient', delivery.recipient], ['payload', delivery.payload], ...content, ...output];
}
