import {
  hitsOutsideStory,
  addsToSearchResults,
  type MessageDelivery,
  type MessageView,
  type SearchHit,
  searchLimit,
} from '../../../operations/src';
import type { OneArgument } from '../base/command';
import { OperationsCommand } from '../base/operations-command';
import { print, printJson, printTable } from '../output';
import { addressLimitNote, printStory, deliveryStatusLabel } from './story.command';
import type { Flags } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

const searchFlags = {
  '--customer <name>': 'only messages of this customer',
  '--after <cursor>': 'continue after this value, printed by the previous search',
  ...jsonFlag,
};

/** `search`: finds messages and receivers by the names that people know. */
export class SearchCommand extends OperationsCommand {
  protected readonly usage = 'search <text>';
  protected readonly description = 'Find messages by id, subject, key, event type or customer, and receivers by name';
  protected readonly flags = searchFlags;

  protected async perform([text]: OneArgument, flags: Flags<typeof searchFlags>): Promise<void> {
    const { customer, after } = flags;
    const narrowed = { ...(customer !== undefined && { customer }), ...(after !== undefined && { after }) };
    const operations = await this.operations();
    const isPlain = !flags.json && customer === undefined && after === undefined;
    const found = isPlain ? await this.withResponseTimeout(operations.story(text)) : undefined;
    const story = found && addsToSearchResults(found) ? found : undefined;
    const all = await this.withResponseTimeout(
      operations.search(story?.text ?? text, { ...narrowed, recipients: true }),
    );
    if (flags.json) return printJson(all);
    if (!story && all.length === 0) return print(`Nothing found. ${searchLimit}${addressLimitNote(text)}\n`);
    const hits = story ? hitsOutsideStory(story, all) : all;
    if (story) printStory(story);
    if (story && hits.length > 0) print('\n');
    const messages = hits.filter((hit) => hit.kind === 'message');
    const others = hits.filter((hit) => hit.kind !== 'message');
    if (others.length > 0) printTable(['FOUND', 'VALUE', 'SEE'], others.map(searchHitRow));
    for (const { kind } of others.filter(({ more }) => more)) {
      print(`More of the kind "${kind.replace('_', ' ')}" match. Search for a longer text.\n`);
    }
    const oldest = messages.at(-1);
    if (!oldest) return;
    if (others.length > 0) print('\n');
    printTable(
      ['CREATED', 'CUSTOMER', 'TYPE', 'SUBJECT', ...deliveryHeadings],
      messages.flatMap(({ message }) => messageRows(message)),
    );
    const { next } = oldest;
    if (next !== undefined) print(`Older messages with --after ${next}\n`);
  }
}

/** The column headings for the deliveries of a message, in `search` and `show`. */
export const deliveryHeadings = ['RECEIVER', 'STATUS', 'ERROR', 'ID'];

/**
 * Returns the cells for one delivery of a message, under {@link deliveryHeadings}. A deleted delivery has no id to look
 * up.
 */
export const deliveryCells = (delivery: MessageDelivery): unknown[] => [
  delivery.receiver.name,
  deliveryStatusLabel(delivery),
  delivery.status === 'succeeded' ? null : delivery.lastError,
  delivery.isDeleted ? '(deleted)' : delivery.id,
];

/** Returns the rows that `search` prints for a message, one for each of its deliveries. */
function messageRows({ createdAt, customer, title, subject, deliveries }: MessageView): unknown[][] {
  const states = deliveries.length > 0 ? deliveries.map(deliveryCells) : [[null, 'unknown', null, '(deleted)']];
  return states.map((cells) => [createdAt, customer, title, subject, ...cells]);
}

/** Returns the row for a search hit other than a message: its kind, its value, and the command that shows more. */
function searchHitRow(hit: Exclude<SearchHit, { kind: 'message' }>): unknown[] {
  if (hit.kind === 'delivery') return [hit.kind, hit.id, `show ${hit.id}`];
  if (hit.kind === 'receiver') {
    return [hit.kind, hit.receiver.name, `list --channel ${hit.receiver.channel} --lane ${hit.receiver.lane}`];
  }
  if (hit.kind === 'event') return [hit.kind, hit.value, hit.conditions.ids!.map((id) => `show ${id}`).join('; ')];
  const flag = { ordering_key: 'ordering-key', customer: 'customer', destination: 'destination' }[hit.kind];
  return [hit.kind.replace('_', ' '), hit.value, `list --${flag} ${JSON.stringify(hit.value)}`];
}
