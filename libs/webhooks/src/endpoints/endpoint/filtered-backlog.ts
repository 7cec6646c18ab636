import { Inject, Injectable } from '@nestjs/common';
import { validate } from 'uuid';
import { LaneControl, webhookErrors, webhooksChannel } from '../../../../queue/src';
import { type EndpointIdentity } from './endpoint-store';
import { maxBatchedBodyBytes } from '../message/large-bodies';
import { openStoredMessage } from '../message/old-messages';
import { TenantTables } from '../message/tenant-tables';
import { SealBrokenError, type WebhookKeyring } from '../../core/seal/keyring';
import { FormatError } from '../format/format-error';
import { Formats, type FormatTarget } from '../format/formats';
import { endpointKeyringToken } from '../../core/tokens';

/** How many waiting deliveries one pass checks against the filter. Later calls and the workers handle the others. */
const maxDeliveriesPerPass = 20_000;
/** How many messages one statement reads for the filter. */
const batchSize = 250;
/**
 * How many passes one call makes over the backlog. A pass skips deliveries that a worker has locked for a moment, for
 * example to park them, and the next pass gets those.
 */
const maxPasses = 3;
/** A probe stops cancelling after this long, well within the time limit of its attempt. The next probe continues. */
const maxProbeDurationMs = 5_000;

/**
 * Reads the messages to filter. Large bodies are left to the workers, which read them one at a time.
 *
 * $1 tenant · $2 ids
 */
const smallMessagesSql = (schema: string): string => `
SELECT m.*
  FROM unnest($2::uuid[]) AS wanted (id)
 CROSS JOIN LATERAL (SELECT m.id, m.type, m.body FROM ${schema}.webhook_messages m
                      WHERE m.tenant = $1 AND m.id = wanted.id AND octet_length(m.body) <= ${maxBatchedBodyBytes}
                      LIMIT 1) m`;

/** A stored message that is checked against an endpoint's filter. */
interface MessageRow {
  readonly id: string;
  readonly type: string;
  readonly body: string;
}

/**
 * Cancels the waiting messages of an endpoint that its format filters, in batches.
 *
 * Workers filter one message per attempt. That is too slow where attempts are scarce: a held endpoint gets one probe at
 * a time, and a recovery sends 25 messages per second. Thousands of filtered messages would then delay the few that the
 * endpoint wants.
 */
@Injectable()
export class FilteredBacklog {
  constructor(
    private readonly tables: TenantTables,
    private readonly lanes: LaneControl,
    @Inject(endpointKeyringToken) private readonly keyring: WebhookKeyring,
    private readonly formats: Formats,
  ) {}

  /** Cancels the waiting messages that the endpoint's filter refuses. Runs no statement if it has no filter. */
  async discard(endpoint: FormatTarget, maxDurationMs = Infinity): Promise<void> {
    if (!this.formats.has(endpoint.format?.name, 'filter')) return;
    const endsAt = performance.now() + maxDurationMs;
    for (let pass = 0; pass < maxPasses && performance.now() < endsAt; pass += 1) {
      const skipped = await this.runPass(endpoint, endsAt);
      if (skipped === 0) return;
    }
  }

  /**
   * Goes through the endpoint's waiting deliveries once, and cancels the filtered ones.
   *
   * @param endsAt the deadline, by `performance.now()`
   * @returns how many filtered deliveries it couldn't cancel
   */
  private async runPass(endpoint: FormatTarget, endsAt: number): Promise<number> {
    let skipped = 0;
    const pending = await this.lanes.pending(endpointLane(endpoint), maxDeliveriesPerPass);
    const deliveries = pending.flatMap(({ id, payload }) => {
      const { message, test } = Object(payload) as { readonly message: string; readonly test?: true };
      return validate(message) && !test ? [{ id, message }] : [];
    });
    for (let start = 0; start < deliveries.length && performance.now() < endsAt; start += batchSize) {
      const batch = deliveries.slice(start, start + batchSize);
      const values = [endpoint.tenant, batch.map(({ message }) => message)];
      const rows = await this.tables.database.rows<MessageRow>(smallMessagesSql(this.tables.schema), values);
      const filtered = new Set(rows.filter((row) => this.isFiltered(endpoint, row)).map(({ id }) => id));
      const ids = batch.filter(({ message }) => filtered.has(message)).map(({ id }) => id);
      if (ids.length === 0) continue;
      const cancelledCount = await this.lanes.discard(webhooksChannel, ids, webhookErrors.filtered);
      skipped += ids.length - cancelledCount;
    }
    return skipped;
  }

  /**
   * Cancels the filtered backlog after the probe of a held endpoint was filtered. The next probe is then due at once,
   * and is a message that the endpoint wants.
   */
  async replaceProbe(endpoint: FormatTarget): Promise<void> {
    try {
      await this.discard(endpoint, maxProbeDurationMs);
    } finally {
      await this.lanes.repeatProbe(endpointLane(endpoint));
    }
  }

  private isFiltered(endpoint: FormatTarget, row: MessageRow): boolean {
    try {
      const message = openStoredMessage(this.keyring, { ...row, tenant: endpoint.tenant });
      return this.formats.apply(endpoint, { ...message, uuid: row.id })?.passesFilter() === false;
    } catch (error) {
      // The message stays, and its attempt reports the error.
      if (error instanceof FormatError || error instanceof SealBrokenError) return false;
      throw error;
    }
  }
}

/** Returns the queue's lane that holds an endpoint's deliveries. */
const endpointLane = ({ id, tenant }: EndpointIdentity): Parameters<LaneControl['pending']>[0] => ({
  channel: webhooksChannel,
  tenant,
  lane: id,
});
