import { DeliveriesLogger } from '../../../../options/src';
import type { Queue } from '../../database/queue';
import type { SqlRunner } from '../../database/connections/named-sql';

/**
 * Finds out how long events are kept. All applications on a schema share its events, so the longest `retention.events`
 * applies to all: any application can add a handler and replay any type.
 */
export class EventRetention {
  private readonly logger = new DeliveriesLogger();
  /** The last logged message about another application's longer retention, so that it isn't repeated. */
  private lastLoggedMessage: string | undefined;

  constructor(private readonly queue: Queue) {}

  /** Reads the longest `retention.events` of all applications, in ms. It is infinite if events are never deleted. */
  async read(run: SqlRunner): Promise<number> {
    const { schema, options } = this.queue;
    const [longer] = await run<{ application: string; ms: string }>(
      `SELECT application, events_ms::text AS ms FROM ${schema}.longest_event_retention() WHERE events_ms > $1`,
      [options.eventRetention],
    );
    if (!longer) return options.eventRetention;
    const text = `Clean-up keeps events longer than retention.events of this process says, because a process of ${JSON.stringify(longer.application)} has a longer setting.`;
    if (text !== this.lastLoggedMessage) {
      this.lastLoggedMessage = text;
      this.logger.log(text);
    }
    return Number(longer.ms);
  }
}
