import { Injectable } from '@nestjs/common';
import { cleanPasted, parseUuid } from '../../../../options/src';
import { InvalidRequestError, NamedSql, OwnDatabase, Queue } from '../../../../queue/src';
import { Descriptions } from '../describe/descriptions';
import type { MessageView } from '../../core/messages';
import { exactMatchesFirst, type FoundReceiver, ReceiverFinder } from '../describe/receiver-finder';
import { ReceiverNames } from '../describe/receiver-names';
import type { Receiver } from '../../core/receiver';
import { type DeliveryConditions, isUuid, optionalFlag, optionalText, refuseUnknownKeys } from '../../core/conditions';
import { DeliveryFinder } from '../list/delivery-finder';
import { readSearchText } from './search-text';
import { matchedField, type MessageField, MessageSearch } from './message-search';
import { numberAsText } from '../../core/read';
import { readDetail } from '../list/delivery-detail';
import { ChannelNames } from '../channels/channel-names';

/** One meaning of a searched text. */
export type SearchHit = (
  | /** The id of a message with a single delivery, also as `msg_…`. */
    { readonly kind: 'delivery'; readonly id: string }
  | {
      readonly kind: 'receiver';
      readonly receiver: Receiver;
      /** Whether the text is its name, its lane or its customer, and not only a part of it. */
      readonly isExact?: boolean;
    }
  /** Deliveries of an event, or with this ordering key, customer value or destination. */
  | {
      readonly kind: 'ordering_key' | 'customer' | 'destination' | 'event';
      /** The value that was found, which may be longer than the searched text. */
      readonly value: string;
      readonly conditions: DeliveryConditions;
    }
  | {
      readonly kind: 'message';
      readonly matched: MessageField;
      readonly message: MessageView;
      /** The id of the message. */
      readonly value: string;
      readonly conditions: DeliveryConditions;
      /** Set together with `more`. Pass it as `after` to get older messages. */
      readonly next?: string;
    }
) & {
  /** Set on the last hit of a kind if there are more. */
  readonly more?: true;
};

/** Options of `search`. */
export interface SearchOptions {
  /**
   * Whether to search the recipients too, and the addresses of queued emails. Allow it only for users who may see them.
   * Default: false.
   */
  readonly recipients?: boolean;
  /** Returns only messages, and only those of this customer. */
  readonly customer?: string;
  /** The `next` of the previous result. Returns only messages. */
  readonly after?: string;
}

/** Maximum number of hits of each kind that only begin with the text, or contain it. */
const maxSimilarHits = 5;
/** Maximum number of receivers with exactly this name or customer. */
const maxExactHits = 50;

/** The delivery with this id, or the deliveries of the event with this id. $1 id */
const byIdSql = (schema: string): string => `
SELECT d.id, NULL AS event FROM ${schema}.deliveries d WHERE d.id = $1
 UNION ALL
SELECT d.id, e.id FROM ${schema}.events e JOIN ${schema}.deliveries d ON d.id = ANY (e.delivery_ids) WHERE e.id = $1
 LIMIT 1001`;

/**
 * Selects the ordering keys, lanes and failed destinations that begin with a text. It takes one index lookup for each
 * channel and kind.
 */
const byPrefixSql = new NamedSql(
  ['channels', 'prefix', 'likePattern'],
  (schema) => `
SELECT channel.name AS channel, found.*
  FROM unnest($channels::text[]) AS channel (name)
 CROSS JOIN LATERAL (
   (SELECT 'ordering_key' AS kind, o.ordering_key AS value FROM ${schema}.delivery_orderings o
     WHERE o.channel = channel.name AND o.ordering_key >= $prefix AND o.ordering_key < $prefix || chr(1114111)
     ORDER BY o.ordering_key LIMIT ${maxSimilarHits + 1})
    UNION ALL
   (SELECT 'receiver', r.lane FROM ${schema}.delivery_receivers r
     WHERE r.channel = channel.name AND r.lane >= $prefix AND r.lane < $prefix || chr(1114111)
     ORDER BY r.lane LIMIT ${maxSimilarHits + 1})
    UNION ALL
   (SELECT DISTINCT 'destination', d.destination FROM (
      SELECT d.destination FROM ${schema}.deliveries d
       WHERE d.status = 'failed' AND d.channel = channel.name AND d.destination LIKE $likePattern LIMIT 1000) d
     ORDER BY 2 LIMIT ${maxSimilarHits + 1})) found`,
);

/** An ordering key, lane or destination that begins with the searched text. */
interface PrefixRow {
  readonly channel: string;
  readonly kind: 'ordering_key' | 'receiver' | 'destination';
  readonly value: string;
}

/** Finds messages and receivers by the names that people know. */
@Injectable()
export class Search {
  constructor(
    private readonly database: OwnDatabase,
    private readonly channels: ChannelNames,
    private readonly finder: DeliveryFinder,
    private readonly descriptions: Descriptions,
    private readonly messages: MessageSearch,
    private readonly receivers: ReceiverFinder,
    private readonly names: ReceiverNames,
    private readonly queue: Queue,
  ) {}

  /** Searches for the text as it is, then without pasted quotes and spaces, and finally as a host. */
  async find(input: string, options: SearchOptions): Promise<SearchHit[]> {
    refuseUnknownKeys(options, ['recipients', 'customer', 'after']);
    const text = readSearchText(input);
    if (options.after !== undefined && !isUuid(options.after)) {
      throw new InvalidRequestError('after', 'must be the `next` of another search');
    }
    const customer = optionalText(numberAsText(options.customer), 'customer') ?? undefined;
    optionalFlag(options.recipients, 'recipients');
    // Subjects and keys are compared exactly, and may begin with a space or a quote.
    const cleaned = cleanPasted(text);
    for (const spelling of new Set([text, cleaned || text])) {
      const found = await this.findSpelling(spelling, { ...options, customer });
      if (found.length > 0) return found;
    }
    return options.customer === undefined && options.after === undefined ? this.findByHost(cleaned) : [];
  }

  /** Runs all kinds of search for one spelling of the text, and orders their hits with exact matches first. */
  private async findSpelling(text: string, { recipients, customer, after }: SearchOptions): Promise<SearchHit[]> {
    const isNarrowed = customer !== undefined || after !== undefined;
    const id = parseUuid(text);
    // Channels put prefixes before ids, and an email's Message-ID is `<id@domain>`.
    const embeddedId = id ?? parseUuid(text.replace(/^[a-z]{2,10}_|^<?([^@]{36})@.*$/i, '$1'));
    const byId = embeddedId === undefined || isNarrowed ? [] : await this.findById(embeddedId);
    if (byId.length > 0) return byId;
    const channels = await this.channels.all();
    const addressSubjects = (recipients && this.queue.queuedEmails?.subjectsOf(text)) || [];
    const { messages, next } = await this.messages.find({ text, customer, before: after }, channels, addressSubjects);
    const found = messages.map((message, at) => ({
      ...messageHit(message, matchedField(message, text) ?? 'subject'),
      ...(next !== undefined && at === messages.length - 1 && { more: true as const, next }),
    }));
    if (isNarrowed) return found;
    const prefixed = await this.findByPrefix(id ?? text, channels, text);
    const receivers = await this.findReceivers(id ?? text, text, prefixed);
    const others = (['ordering_key', 'destination'] as const).map((kind) => valueHits(kind, prefixed, text));
    return [
      ...receivers.exact,
      ...others.flatMap(({ exact }) => exact),
      ...(recipients ? await this.findByRecipient(text) : []),
      ...found,
      ...receivers.similar,
      ...others.flatMap(({ similar }) => similar),
    ];
  }

  /** Finds the delivery, message or event with this id. */
  private async findById(id: string): Promise<SearchHit[]> {
    const rows = await this.database.rows<{ id: string; event: string | null }>(byIdSql(this.queue.schema), [id]);
    const delivery = rows.length === 1 ? rows[0] : rows.find(({ event }) => event === null);
    if (delivery) {
      const { message } = await this.descriptions.detail(
        await readDetail(this.database, this.queue.schema, delivery.id),
      );
      const isMessage =
        message && message.id !== delivery.id && parseUuid(message.id) === id && message.deliveries.length > 1;
      return [isMessage ? messageHit(message, 'id') : { kind: 'delivery', id: delivery.id }];
    }
    if (rows.length === 0) return [];
    const conditions = { ids: rows.slice(0, 1_000).map((row) => row.id) };
    return [{ kind: 'event', value: id, conditions, ...(rows.length > 1_000 && { more: true }) }];
  }

  /**
   * Reads the ordering keys, lanes and failed destinations that begin with the text.
   *
   * @param normalized the text, or the id that it spells
   */
  private async findByPrefix(normalized: string, channels: readonly string[], text: string): Promise<PrefixRow[]> {
    const read = (start: string): Promise<PrefixRow[]> =>
      this.database.rows(byPrefixSql, {
        channels,
        prefix: start,
        likePattern: `${start.replaceAll(/[\\%_]/g, String.raw`\$&`)}%`,
      });
    return (await Promise.all([...new Set([text, normalized])].map(read))).flat();
  }

  /** Merges the receivers that match by name with those whose lane begins with the text, without duplicates. */
  private async findReceivers(lane: string, text: string, prefixed: readonly PrefixRow[]): Promise<RankedHits> {
    const lanes = prefixed.flatMap(({ kind, channel, value }) =>
      kind === 'receiver' ? [{ channel, lane: value }] : [],
    );
    const [named] = await Promise.all([this.receivers.byName(text, maxExactHits + 1), this.names.of(lanes)]);
    const all: FoundReceiver[] = [
      ...named,
      ...lanes.map((match) => ({
        receiver: this.names.named(match),
        isExact: match.lane === lane || match.lane === text,
      })),
    ].toSorted(exactMatchesFirst);
    const isFirst = ({ receiver: { channel, lane: matchLane } }: FoundReceiver, at: number): boolean =>
      all.findIndex(({ receiver }) => receiver.channel === channel && receiver.lane === matchLane) === at;
    const hits = all.filter(isFirst).map((match) => ({ kind: 'receiver' as const, ...match }));
    return rankHits(hits, ({ isExact }) => isExact);
  }

  /** Finds receivers by their host. This is the last resort of a search, because no index has hosts. */
  private async findByHost(text: string): Promise<SearchHit[]> {
    const found = await this.receivers.byHost(text, maxExactHits + 1);
    const { exact, similar } = rankHits(
      found.map((match) => ({ kind: 'receiver' as const, ...match })),
      ({ isExact }) => isExact,
    );
    return [...exact, ...similar];
  }

  /** Returns a `customer` hit if the recipient of any delivery contains this value. */
  private async findByRecipient(customer: string): Promise<SearchHit[]> {
    const isFound = await this.finder.hasCustomer(customer);
    return isFound ? [{ kind: 'customer', value: customer, conditions: { customer } }] : [];
  }
}

const messageHit = (message: MessageView, matched: MessageField): Extract<SearchHit, { kind: 'message' }> => ({
  kind: 'message',
  matched,
  message,
  value: message.id,
  conditions: { ids: message.deliveries.slice(0, 1_000).map(({ id }) => id) },
});

/** Search hits, split into those that equal the text and those that only begin with it or contain it. */
interface RankedHits {
  readonly exact: readonly SearchHit[];
  readonly similar: readonly SearchHit[];
}

/** Splits hits into exact and similar ones, and cuts each list to its limit. The last hit of a cut list has `more`. */
function rankHits<Hit extends SearchHit>(hits: readonly Hit[], isExact: (hit: Hit) => boolean): RankedHits {
  const cut = (group: readonly Hit[], limit: number): SearchHit[] =>
    group.slice(0, limit).map((hit, at) => (at === limit - 1 && group.length > limit ? { ...hit, more: true } : hit));
  const exactHits = hits.filter(isExact);
  const similarHits = hits.filter((hit) => !isExact(hit));
  return { exact: cut(exactHits, maxExactHits), similar: cut(similarHits, maxSimilarHits) };
}

/** Converts the ordering keys or destinations that begin with the text into ranked search hits. */
function valueHits(kind: 'ordering_key' | 'destination', rows: readonly PrefixRow[], text: string): RankedHits {
  const hits = rows
    .filter((row) => row.kind === kind)
    .map(({ channel, value }) => {
      const conditions: DeliveryConditions =
        kind === 'ordering_key' ? { channel, orderingKey: value } : { channel, status: 'failed', destination: value };
      return { kind, value, conditions };
    });
  return rankHits(hits, ({ value }) => value === text);
}
