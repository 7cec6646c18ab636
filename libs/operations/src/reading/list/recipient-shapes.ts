import { Injectable } from '@nestjs/common';
import { inEachIndex, OwnDatabase, Queue } from '../../../../queue/src';
import { endedPairsSql, waitingChannelsSql } from '../../core/sql/pairs.sql';

/** Returns a subquery for the recipients of the first ten deliveries in an index range. */
const sampleSql = (schema: string, where: string, order: string): string =>
  `(SELECT d.recipient FROM ${schema}.deliveries d WHERE ${where} ORDER BY ${order} LIMIT 10)`;

/**
 * The keys of recipients in the newest deliveries, and in a sample of each channel and status, so that a busy channel
 * doesn't hide the others. A null key stands for recipients that are plain values.
 */
const recipientKeysSql = (schema: string): string => `
WITH RECURSIVE ${endedPairsSql(schema)}, ${waitingChannelsSql(schema)}, sample AS (
  (SELECT d.recipient FROM ${schema}.deliveries d ORDER BY d.id DESC LIMIT 1000)
   UNION ALL
  SELECT d.recipient FROM ended CROSS JOIN LATERAL
    ${sampleSql(
      schema,
      `d.status <> 'pending' AND d.channel = ended.channel AND d.status = ended.status`,
      'd.settled_at DESC',
    )} d
   UNION ALL
  SELECT d.recipient FROM waiting CROSS JOIN LATERAL (
    ${inEachIndex(({ where, order }) => sampleSql(schema, `${where} AND d.channel = waiting.channel`, order))}) d
)
SELECT DISTINCT keys.key
  FROM sample d
 CROSS JOIN LATERAL (
   SELECT key FROM jsonb_object_keys(CASE jsonb_typeof(d.recipient) WHEN 'object' THEN d.recipient ELSE '{}' END) key
    UNION ALL
   SELECT NULL WHERE jsonb_typeof(d.recipient) IN ('string', 'number')) keys
 LIMIT 50`;

/**
 * Finds out in which form recipients contain a value, such as `{"accountId":42}`. The index on recipients finds only a
 * value together with its key.
 */
@Injectable()
export class RecipientShapes {
  constructor(
    private readonly database: OwnDatabase,
    private readonly queue: Queue,
  ) {}

  /** Returns the JSON patterns, such as `{"accountId":42}`, that a recipient with this value may contain. */
  async patternsFor(value: string): Promise<string[]> {
    // JSON numbers have no leading zeros.
    const isNumber = /^-?(0|[1-9]\d{0,14})(\.\d{1,6})?$/.test(value);
    const values = isNumber ? [JSON.stringify(value), value] : [JSON.stringify(value)];
    return (await this.readKeys()).flatMap((key) =>
      values.map((json) => (key === null ? json : `{${JSON.stringify(key)}:${json}}`)),
    );
  }

  /** Reads the keys that occur in a sample of recipients. Null stands for recipients that are plain values. */
  private async readKeys(): Promise<(string | null)[]> {
    const rows = await this.database.rows<{ key: string | null }>(recipientKeysSql(this.queue.schema), []);
    return rows.map(({ key }) => key);
  }
}
