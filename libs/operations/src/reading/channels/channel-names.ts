import { Injectable } from '@nestjs/common';
import { ChannelRegistry, OwnDatabase, preparedOf, Queue } from '../../../../queue/src';
import { minuteMs } from '../../../../utils/src';
import { Cached } from '../../core/cached';
import { allChannelsSql } from '../../core/sql/pairs.sql';

/** How long the names of the channels in the database are cached without a refresh. A new channel is rare. */
const namesFreshMs = minuteMs;
/** How long the cached names of the channels are still returned while they are refreshed. */
const namesMaxAgeMs = 10 * minuteMs;

/** Knows which channels exist, in this application or in the database. */
@Injectable()
export class ChannelNames {
  /** The statement that selects the names of all channels that have deliveries. */
  private readonly namesSql: string;
  /** The cached names of the channels that have deliveries in the database. */
  private readonly storedNames = new Cached<readonly string[]>(namesFreshMs, namesMaxAgeMs);

  constructor(
    private readonly registry: ChannelRegistry,
    private readonly database: OwnDatabase,
    { schema }: Queue,
  ) {
    this.namesSql = `WITH RECURSIVE ${allChannelsSql(schema)} SELECT name AS channel FROM channel`;
  }

  /** Returns the sorted names of this application's channels, and of all others that have deliveries. */
  async all(): Promise<string[]> {
    const found = await this.storedNames.get('', async () =>
      (await this.database.rows<{ channel: string }>(this.namesSql, [[]])).map(({ channel }) => preparedOf(channel)),
    );
    return [...new Set([...this.registry.names(), ...found])].toSorted();
  }
}
