import { Injectable } from '@nestjs/common';
import { DeliveriesLogger, didYouMean, parseUuid } from '../../../../options/src';
import {
  ChannelRegistry,
  DeliveryNotFoundError,
  hasHandlers,
  InvalidRequestError,
  KnownHandlers,
  onlyRow,
  OwnDatabase,
  Queue,
} from '../../../../queue/src';
import { read } from '../../core/read';
import type { EventProgress } from './event-progress';
import { type Catalog, type CountedOutcome, type OutcomeGroup, type ProgressRow, progressSql } from './progress.sql';

/** The timeout of the query that counts the outcomes of an event's deliveries. */
const statementTimeoutMs = 30_000;
const maxNamesInError = 30;

/**
 * Implements `eventProgress`. A wrong id or name has no deliveries and would read as "ended", so this class refuses
 * them.
 */
@Injectable()
export class ProgressReader {
  /** The query that counts the outcomes of an event's deliveries. */
  private readonly statement: string;
  private hasWarnedOfSharedWork = false;

  constructor(
    private readonly database: OwnDatabase,
    private readonly handlers: KnownHandlers,
    private readonly channels: ChannelRegistry,
    { schema }: Queue,
  ) {
    this.statement = progressSql(schema);
  }

  async readProgress(givenId: unknown, givenNames: unknown): Promise<EventProgress> {
    const names = readNames(givenNames);
    const eventId = parseUuid(givenId);
    if (eventId === undefined) {
      throw eventNotFound(String(givenId), 'Pass the eventId that emit or record returned.');
    }

    const rows = await this.database.rows<ProgressRow>(this.statement, [eventId, names], statementTimeoutMs);
    const { eventType, isDeliveryId, groups, ...stored } = onlyRow(rows);
    if (eventType === null) {
      const advice = isDeliveryId
        ? 'This is the id of a delivery. Pass its eventId instead.'
        : 'Check the id, and ask only after the commit of the transaction that records the event. Events are deleted after their retention.';
      throw eventNotFound(eventId, advice);
    }

    const catalog = this.withLocalNames(stored);
    requireKnownNames(names, groups, catalog);
    requireReceiverOfEvent(names, groups, catalog, eventType);
    const ownGroups = groups.filter(({ isShared }) => !isShared);
    if (ownGroups.length < groups.length) this.warnOfSharedWork(eventId);
    return {
      hasEnded: !groups.some(({ isActive }) => isActive),
      counts: Object.fromEntries(names.map((name) => [name, countByOutcome(name, ownGroups)])),
      deleted: groups.find(({ name }) => name === null)?.count ?? 0,
    };
  }

  /** Warns once that counts are incomplete, which the result doesn't show. */
  private warnOfSharedWork(eventId: string): void {
    if (this.hasWarnedOfSharedWork) return;
    this.hasWarnedOfSharedWork = true;
    new DeliveriesLogger().warn(
      `eventProgress of event ${eventId} waits for deliveries that it doesn't count, because a handler with batchSize has ` +
        "recorded them in a batch with the work of other events. To keep that work apart, give the handler the option tenant, such as the import's id.",
    );
  }

  /** Adds the handlers and channels of this process, which stores them only at the end of its start, or never. */
  private withLocalNames(stored: Catalog): Catalog {
    const localHandlers = this.handlers.local.flatMap(({ name, sources }) =>
      sources.map(({ type }) => ({ name, type })),
    );
    return {
      handlers: [...stored.handlers, ...localHandlers],
      channels: [...stored.channels, ...this.channels.names()].filter((channel) => !hasHandlers(channel)),
    };
  }
}

/** Validates the `names` of `eventProgress`, and returns them as a list. */
function readNames(input: unknown): string[] {
  const list: unknown[] = Array.isArray(input) ? Array.from(input) : [input];
  if (!list.every((name) => name === undefined || typeof name === 'string')) {
    throw new InvalidRequestError('names', 'must be the name of a handler or a channel, or a list of such names');
  }
  // An undefined name is refused later, together with the known ones.
  return list.map((name) => read.text(name ?? '', 'names'));
}

function eventNotFound(eventId: string, advice: string): DeliveryNotFoundError {
  return new DeliveryNotFoundError(eventId, false, undefined, advice, 'event');
}

/**
 * Throws if no name is given, or one belongs to no handler or channel. A name with deliveries is always accepted,
 * because its handler or channel may have been removed since.
 */
function requireKnownNames(names: readonly string[], groups: readonly OutcomeGroup[], catalog: Catalog): void {
  const known = [...new Set([...catalog.handlers.map(({ name }) => name), ...catalog.channels])].toSorted();
  const unknown = names.find((name) => !known.includes(name) && !groups.some((group) => group.name === name));
  if (names.length > 0 && unknown === undefined) {
    return;
  }

  let problem = 'got none';
  if (unknown && hasHandlers(unknown)) {
    problem = `but "${unknown}" stands for all handlers of that channel. Name each handler instead`;
  } else if (unknown) {
    problem = `got ${JSON.stringify(unknown.slice(0, 100))}${didYouMean(unknown, known)}`;
  }
  const listed = known.slice(0, maxNamesInError).join(', ') + (known.length > maxNamesInError ? ', …' : '');
  throw new InvalidRequestError(
    'names',
    `must be those of handlers or channels, ${problem}. Known names: ${listed || 'none'}. A name is known once its application has started`,
  );
}

/**
 * Throws if none of the named handlers or channels can receive the event itself. Only the events of named handlers are
 * followed, so nothing would be counted.
 */
function requireReceiverOfEvent(
  names: readonly string[],
  groups: readonly OutcomeGroup[],
  catalog: Catalog,
  eventType: string,
): void {
  const hasDeliveries = groups.some(({ name }) => name !== null);
  const hasDeleted = groups.some(({ name }) => name === null);
  const namesChannel = names.some((name) => catalog.channels.includes(name));
  // Ticks and received messages have no event type to compare, so a deleted delivery may have been theirs.
  const namesHandlerOfEvent = catalog.handlers.some(
    ({ name, type }) => names.includes(name) && (type === eventType || (type === null && hasDeleted)),
  );
  if (hasDeliveries || namesChannel || namesHandlerOfEvent) {
    return;
  }
  throw new InvalidRequestError(
    'names',
    `must include a handler of the event ${JSON.stringify(eventType)}, got ${names.join(', ')}. Add the handler that records their events`,
  );
}

/** Returns the number of deliveries with each outcome for one handler or channel. */
function countByOutcome(name: string, groups: readonly OutcomeGroup[]): Record<CountedOutcome, number> {
  const counts = { pending: 0, succeeded: 0, skipped: 0, failed: 0, cancelled: 0 };
  for (const group of groups) {
    if (group.name === name) {
      counts[group.outcome] = group.count;
    }
  }
  return counts;
}
