import {
  countsLabel,
  statusCountLabels,
  truncatedStoryNotice,
  entryHeading,
  explainEmailError,
  matchedNameText,
  type MessageDelivery,
  otherSubjects,
  plainLine,
  progressLabel,
  recipientLabels,
  repeatLabel,
  type Story,
  storyDeliveries,
  type StoryEntry,
  successDetails,
  unlistedDeliveriesText,
  wasFiltered,
} from '../../../operations/src';
import { wasReplaced } from '../../../queue/src';
import type { OneArgument } from '../base/command';
import { OperationsCommand } from '../base/operations-command';
import { print, printJson, printLines, printTable } from '../output';
import type { Flags } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

const storyFlags = { '--after <cursor>': 'continue after this value, printed by the previous story', ...jsonFlag };

/** `story`: shows what happened to a subject in all channels. */
export class StoryCommand extends OperationsCommand {
  protected readonly usage = 'story <text>';
  protected readonly description =
    "Show the timeline of a subject, a sender's id, an ordering key, an account or an id";
  protected readonly flags = storyFlags;

  protected async perform([text]: OneArgument, flags: Flags<typeof storyFlags>): Promise<void> {
    const { after } = flags;
    const operations = await this.operations();
    const story = await this.withResponseTimeout(operations.story(text, after === undefined ? {} : { after }));
    if (flags.json) return printJson(story);
    if (story.entries.length > 0) return printStory(story);
    print(
      `Nothing found. The text must match exactly. The command search also finds event types, customers and receivers.${addressLimitNote(text)}\n`,
    );
  }
}

/** Returns a further sentence for a search that has found nothing, if its text may be an email address. */
export const addressLimitNote = (text: string): string =>
  text.includes('@')
    ? " Commands can't find queued emails by address, because they lack the keys. Search the dashboard for the first recipient."
    : '';

/** Prints a subject's timeline as a table, with hints on how to see what it leaves out. */
export function printStory(story: Story): void {
  const rows = story.entries.flatMap((entry) => storyEntryRows(entry, story));
  printTable(['TIME', 'WHAT', 'STATUS', 'ERROR', 'ID'], rows, 80);
  printLines(...story.entries.flatMap(lateSuccessLines));
  printLines(...new Set(storyDeliveries(story).flatMap(emailErrorLines)));
  for (const entry of story.entries.filter((each) => statusCountLabels(each).length > 0)) {
    print(`The rest with the command list and --event-id ${entry.id}\n`);
  }
  const progress = statusCountLabels(story).map(({ words }) => words);
  if (progress.length > 0) print(`${progressLabel}: ${progress.join(', ')}. List them with --subject and --status.\n`);
  const matchedText = matchedNameText(story);
  const [subject] = otherSubjects(story);
  if (matchedText && subject !== undefined) printLines(`${matchedText} See the story of ${subject}.`);
  if (story.isCut) print(`${truncatedStoryNotice}\n`);
  if (story.next !== null) print(`Older entries with the command story and --after ${story.next}\n`);
}

/** Returns a line for each delivery of an entry that has succeeded late, or after retries. */
function lateSuccessLines(entry: StoryEntry): string[] {
  return entry.deliveries.flatMap((delivery) => {
    const details = successDetails(delivery, entry);
    return details ? [`${recipientLabels(delivery).name} (${delivery.id}): Succeeded ${plainLine(details)}`] : [];
  });
}

/** Returns the line that explains the error of an email below the table, or none. */
function emailErrorLines({ receiver, lastError }: MessageDelivery): string[] {
  const meaning = explainEmailError(receiver.channel, lastError);
  return meaning ? [`${lastError}: ${meaning}`] : [];
}

/** Describes the status of a message's delivery for a table, such as `in flight` or `replaced by …`. */
export function deliveryStatusLabel(delivery: MessageDelivery): string {
  const { status, inFlight, isLatest, scheduledFor, replacedBy } = delivery;
  if (replacedBy) return `replaced by ${replacedBy}`;
  if (wasReplaced(delivery)) return 'replaced';
  if (scheduledFor) return `${status}, runs at ${scheduledFor.toISOString()}`;
  const label = wasFiltered(delivery) ? 'filtered' : status;
  return `${inFlight ? 'in flight' : label}${isLatest ? '' : ', sent again'}`;
}

/** Returns the table rows for one entry of a timeline: its heading, its deliveries, and the counts of further ones. */
function storyEntryRows(entry: StoryEntry, story: Story): unknown[][] {
  const { verb, title, origin, notes } = entryHeading(entry, story);
  const unlisted = unlistedDeliveriesText(entry);
  const counts = statusCountLabels(entry).map(({ words }, index) => [
    '',
    index === 0 ? `  ${countsLabel}` : '',
    words,
    '',
    '',
  ]);
  const deliveries = entry.deliveries.map((each) => {
    const { name, channel } = recipientLabels(each);
    const error = each.replacedBy ? '' : (each.lastError ?? '');
    return ['', `  ${channel}: ${name}`, deliveryStatusLabel(each), error, each.isDeleted ? '(deleted)' : each.id];
  });
  const repeats = (entry.repeats ?? []).map(({ name, firstDeliveryId }) => [
    '',
    `  ${name}`,
    repeatLabel(firstDeliveryId),
    '',
    firstDeliveryId ?? '',
  ]);
  return [
    [
      entry.at,
      [verb, title, origin, notes.length > 0 && `(${notes.join(', ')})`].filter(Boolean).join(' '),
      '',
      '',
      '',
    ],
    ...deliveries,
    ...repeats,
    ...counts,
    ...(unlisted === '' ? [] : [['', `  ${unlisted}`, '', '', '']]),
  ];
}
