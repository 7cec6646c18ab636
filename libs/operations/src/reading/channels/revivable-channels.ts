import { Injectable, type OnApplicationBootstrap } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import { ChannelRegistry, codeOf, OwnDatabase, Queue } from '../../../../queue/src';

/** The timeout for storing the channels' `revivesCancelled` at startup. */
const storeTimeoutMs = 2_000;

/** Stores `revivesCancelled` for each channel where it has changed. $1 channels · $2 their settings */
const storeRevivableSql = (schema: string): string => `
INSERT INTO ${schema}.delivery_channels (channel, revives_cancelled)
SELECT * FROM unnest($1::text[], $2::boolean[]) AS own (channel, revives_cancelled)
 WHERE NOT EXISTS (SELECT FROM ${schema}.delivery_channels c
                    WHERE c.channel = own.channel AND c.revives_cancelled = own.revives_cancelled)
 ORDER BY channel
ON CONFLICT (channel) DO UPDATE SET revives_cancelled = excluded.revives_cancelled`;

/** Selects the channels of other processes whose cancelled deliveries can be retried. $1 channels of this process */
const otherRevivableChannelsSql = (schema: string): string => `
SELECT c.channel FROM ${schema}.delivery_channels c WHERE c.revives_cancelled AND c.channel <> ALL ($1::text[])`;

/**
 * Tracks the channels whose cancelled deliveries may be retried. The setting is stored in a table, so that it is also
 * known to a process without the channels' classes, such as the command line.
 */
@Injectable()
export class RevivableChannels implements OnApplicationBootstrap {
  private readonly logger = new DeliveriesLogger();

  constructor(
    private readonly channels: ChannelRegistry,
    private readonly database: OwnDatabase,
    private readonly queue: Queue,
  ) {}

  /**
   * Stores `revivesCancelled` for the channels that this process sends. A process that only records has no right to
   * write the table. A failure doesn't stop the startup, because sending doesn't depend on the table.
   */
  async onApplicationBootstrap(): Promise<void> {
    const sent = this.channels.all().filter(({ workers, opened }) => workers > 0 && !opened);
    if (this.queue.options.passive || sent.length === 0) return;
    const values = [sent.map(({ name }) => name), sent.map(({ revivesCancelled }) => revivesCancelled)];
    await this.database
      .transaction((run) => run(storeRevivableSql(this.queue.schema), values), storeTimeoutMs)
      .catch((error: unknown) => this.logger.debug(`The settings of channels were not stored: ${codeOf(error)}.`));
  }

  /** Returns the names of the channels, in any process, whose cancelled deliveries may be retried. */
  async names(): Promise<string[]> {
    const stored = await this.database.rows<{ channel: string }>(otherRevivableChannelsSql(this.queue.schema), [
      this.channels.names(),
    ]);
    return [...this.channels.revivableNames(), ...stored.map(({ channel }) => channel)];
  }
}
