import { Injectable } from '@nestjs/common';
import { endings, manual, type Retention } from '../../core/options/retention';
import { WorkerDatabase } from '../../database/connections/worker-database';
import { Queue } from '../../database/queue';
import { ChannelRegistry } from '../registry/channel-registry';

/** Returns a retention in ms, which is infinite if nothing is deleted. */
const toMs = (time: number | typeof manual): number => (time === manual ? Infinity : time);

/**
 * How long clean-up keeps ended deliveries, and the data of other libraries. A command may lack the options of the
 * application. So the application reports its times, and a command keeps everything at least that long.
 */
@Injectable()
export class Retentions {
  /** The times that other libraries have added, in ms by name. */
  private readonly addedMs = new Map<string, number>();
  /** The longest reported times, in ms by name. Only a command reads them. */
  private reportedMs = new Map<string, number>();

  constructor(
    private readonly database: WorkerDatabase,
    private readonly channels: ChannelRegistry,
    private readonly queue: Queue,
  ) {}

  /** Adds a time to the reports, and returns a function that gives the time that applies. */
  add(name: string, ms: number): () => number {
    this.addedMs.set(name, ms);
    return () => this.atLeastReported(name, ms);
  }

  /** Returns the retention that applies to a channel. */
  of({ name, retention }: { readonly name: string; readonly retention: Retention }): Retention {
    const times = endings.map((ending) => {
      const ms = this.atLeastReported(`${name} ${ending}`, toMs(retention[ending]));
      return [ending, ms === Infinity ? manual : ms];
    });
    return Object.fromEntries(times) as Retention;
  }

  /** Returns the times of this process for its report. They are text, because JSON has no infinity. */
  toReport(): string {
    const ofChannels = this.channels
      .all()
      .flatMap(({ name, retention }) =>
        endings.map((ending) => [`${name} ${ending}`, toMs(retention[ending])] as const),
      );
    return JSON.stringify(Object.fromEntries([...ofChannels, ...this.addedMs].map(([name, ms]) => [name, String(ms)])));
  }

  /** Reads the reported times if this process is a command. Call it before each clean-up pass. */
  async refresh(): Promise<void> {
    const { options, schema } = this.queue;
    if (!options.passive) return;
    const sql = `SELECT name, ms::text FROM ${schema}.longest_retentions()`;
    const rows = await this.database.query<{ name: string; ms: string }>('deliveries_longest_retentions', sql, [], {
      mayRepeat: true,
    });
    this.reportedMs = new Map(rows.map(({ name, ms }) => [name, Number(ms)]));
  }

  private atLeastReported(name: string, ms: number): number {
    return Math.max(ms, this.reportedMs.get(name) ?? 0);
  }
}
