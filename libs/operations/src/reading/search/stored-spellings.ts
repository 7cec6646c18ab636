// The queue compares names exactly. The dashboard calls this class when a typed name has found nothing, and then shows
// the name that it used instead. Programs and commands don't, so that they never change the deliveries of another name.
import { Injectable } from '@nestjs/common';
import { cleanPasted, matchChoice } from '../../../../options/src';
import { ChannelRegistry, isAddressSubject, OwnDatabase, Queue, storedName } from '../../../../queue/src';
import type { DeliveryConditions } from '../../core/conditions';
import type { DeliverySummary } from '../../core/views';
import { Descriptions } from '../describe/descriptions';
import { DeliveryFinder } from '../list/delivery-finder';
import { HandlerList } from '../processes/handler-list';
import { distinctivePart, findSimilarNames } from './similar-names';

/** How many of the newest deliveries of a status or a channel are compared with a typed name. */
const maxComparedDeliveries = 500;
/** How many of the newest indexed names are compared with a typed subject. No index serves a part of a name. */
const maxComparedNames = 20_000;
/** How many of the subjects that contain a text are ranked. */
const maxRankedSubjects = 200;
/** How many combinations of status, channel and error are compared with a typed error. */
const maxComparedErrors = 1_000;

/** Selects the recent subjects that contain a text, newest first. $1 text in lower case */
const containingSubjectsSql = (schema: string): string => `
SELECT s.name FROM (SELECT * FROM ${schema}.delivery_subjects ORDER BY event_id DESC LIMIT ${maxComparedNames}) s
 WHERE s.kind = 'subject' AND strpos(lower(s.name COLLATE "default"), $1) > 0
 LIMIT ${maxRankedSubjects}`;

/** Returns a row if an event or a delivery has this subject. $1 name */
const hasSubjectSql = (schema: string): string =>
  `SELECT FROM ${schema}.delivery_subjects s WHERE s.name = $1 AND s.kind = 'subject' LIMIT 1`;

/** Selects the kinds of errors that deliveries have, with one lookup of `deliveries_erred_idx` for each. */
function errorKindsSql(schema: string): string {
  const first = (where: string): string => `
    SELECT d.status, d.channel, d.last_error FROM ${schema}.deliveries d
     WHERE d.last_error IS NOT NULL AND ${where} ORDER BY d.status, d.channel, d.last_error LIMIT 1`;
  return `
WITH RECURSIVE kind AS (
  (${first('true')})
   UNION ALL
  SELECT next.* FROM kind CROSS JOIN LATERAL (
    ${first('(d.status, d.channel, d.last_error) > (kind.status, kind.channel, kind.last_error)')}) next
)
SELECT last_error AS name FROM kind LIMIT ${maxComparedErrors}`;
}

/** The conditions whose values are names, and the names by which each can select a delivery. */
const namesOfDelivery = {
  handler: ({ handler }) => [handler],
  lane: ({ lane, receiverName, customer }) => [lane, receiverName, customer],
  error: ({ lastError }) => [lastError],
  destination: ({ destination }) => [destination],
  orderingKey: ({ orderingKey }) => [orderingKey],
  customer: ({ customer }) => [customer],
  subject: ({ subject }) => [subject],
  tenant: ({ customer }) => [customer],
} satisfies Partial<Record<keyof DeliveryConditions, (delivery: DeliverySummary) => unknown[]>>;
type NamedCondition = keyof typeof namesOfDelivery;

/** Returns the stored name that a text spells, or else the text without what was pasted with it. */
const chooseSpelling = (text: string, stored: readonly string[]): string =>
  matchChoice(text, [...new Set(stored)]) ?? (cleanPasted(text) || text);

/** Finds the stored names that an operator may mean by a text with stray spaces, in another letter case or in part. */
@Injectable()
export class StoredSpellings {
  constructor(
    private readonly database: OwnDatabase,
    private readonly channels: ChannelRegistry,
    private readonly finder: DeliveryFinder,
    private readonly descriptions: Descriptions,
    private readonly handlers: HandlerList,
    private readonly queue: Queue,
  ) {}

  /** Returns the conditions whose names select no delivery and have another stored spelling, with that spelling. */
  async correctConditions(conditions: DeliveryConditions): Promise<Partial<Record<NamedCondition, string>>> {
    const corrected: Partial<Record<NamedCondition, string>> = {};
    let newest: DeliverySummary[] | undefined;
    for (const name of Object.keys(namesOfDelivery) as NamedCondition[]) {
      const text = conditions[name];
      if (!text) continue;
      const allNames = await this.readAllNames(name);
      if (allNames.includes(text)) continue;
      if ((await this.finder.list({ [name]: text, limit: 1 })).deliveries.length > 0) continue;
      newest ??= await this.readNewest([{}, { status: 'pending' }, { status: 'failed' }]);
      const recentNames = newest.flatMap(namesOfDelivery[name]).filter((each) => typeof each === 'string');
      // A list shows only the first subject of each event.
      const subjects = name === 'subject' ? await this.readSubjectsContaining(text) : [];
      const spelling = chooseSpelling(text, [...allNames, ...recentNames, ...subjects]);
      if (spelling !== text) corrected[name] = spelling;
    }
    return corrected;
  }

  /** Returns the stored spelling of an event's subject. */
  async correctSubject(text: string): Promise<string> {
    for (const spelling of new Set([text, text.trim(), cleanPasted(text)])) {
      const rows = await this.database.rows(hasSubjectSql(this.queue.schema), [storedName(spelling)]);
      if (rows.length > 0) return spelling;
    }
    return chooseSpelling(text, await this.readSubjectsContaining(text));
  }

  /** Returns the recent subjects that a searched text may mean, the most likely first. */
  async suggestSubjects(text: string): Promise<string[]> {
    // Channels with their own search keep the subjects of their messages themselves.
    const channels = this.channels
      .describedNames()
      .filter((channel) => this.channels.getDescriber(channel)?.find !== undefined);
    const described = await this.readNewest(channels.map((channel) => ({ channel })));
    const subjects = [
      ...(await this.readSubjectsContaining(text)),
      ...described.flatMap(({ subject }) => subject ?? []),
    ];
    return findSimilarNames(text, subjects).filter((subject) => !isAddressSubject(subject));
  }

  private readSubjectsContaining(text: string): Promise<string[]> {
    return this.readNames(containingSubjectsSql(this.queue.schema), [distinctivePart(text)]);
  }

  /** Reads all stored values of a condition, if they are few. */
  private async readAllNames(condition: NamedCondition): Promise<string[]> {
    if (condition === 'error') return this.readNames(errorKindsSql(this.queue.schema), []);
    if (condition !== 'handler' && condition !== 'lane') return [];
    return (await this.handlers.all()).map(({ name }) => name);
  }

  private async readNames(sql: string, values: unknown[]): Promise<string[]> {
    return (await this.database.rows<{ name: string }>(sql, values)).map(({ name }) => name);
  }

  /** Reads and describes the newest deliveries of each selection. */
  private async readNewest(selections: readonly DeliveryConditions[]): Promise<DeliverySummary[]> {
    const newest: DeliverySummary[] = [];
    for (const conditions of selections) {
      newest.push(...(await this.finder.list({ ...conditions, limit: maxComparedDeliveries })).deliveries);
    }
    return this.descriptions.summaries(newest);
  }
}
