import { Injectable } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import { NamedSql, OwnDatabase, Queue, unsubscribe, type Unsubscribed } from '../../../../queue/src';
import { readActor } from '../../core/conditions';
import { read } from '../../core/read';
import { HandlerList } from '../../reading/processes/handler-list';
import type { ProcessView } from '../../reading/processes/process';
import { processesSql } from '../../reading/processes/processes.sql';

/** The timeout for ending a handler's subscriptions, which includes cancelling the deliveries that have piled up. */
const unsubscribeTimeoutMs = 120_000;

/** Writes the audit event for a handler that an operator has unsubscribed. */
const auditUnsubscribeSql = new NamedSql(
  ['auditEventId', 'payload', 'actor'],
  (schema) => `
INSERT INTO ${schema}.events (id, type, payload, actor, audit, occurred_at)
VALUES ($auditEventId, 'handler_unsubscribed', $payload, $actor, true, clock_timestamp())`,
);

/** Lists what processes have reported, and ends the subscriptions that they left behind. */
@Injectable()
export class Processes {
  constructor(
    private readonly database: OwnDatabase,
    private readonly handlers: HandlerList,
    private readonly queue: Queue,
  ) {}

  /** Lists the processes that use these tables, the live ones first. */
  list(options: { readonly onlyLive?: boolean } = {}): Promise<ProcessView[]> {
    return this.database.rows<ProcessView>(processesSql(this.queue.schema, options));
  }

  /** Ends the subscriptions of a handler that no live process declares, cancels their deliveries, and audits that. */
  async unsubscribe(handlerName: string, options: { readonly actor: string }): Promise<Unsubscribed> {
    const actor = readActor(options);
    const { name: handler, channel } = (await this.handlers.named(handlerName))[0]!;
    return this.database.transaction(async (run) => {
      const result = await unsubscribe(run, this.queue.schema, handler);
      if (result.ended.length === 0 && result.cancelled === 0) {
        const stillLive =
          'is still subscribed by a live process. Stop that process, or deploy it without the handler first';
        read.refuse('handler', `"${handler}" ${result.kept.length > 0 ? stillLive : 'has no subscription'}`);
      }
      await run(auditUnsubscribeSql, {
        auditEventId: uuidv7(),
        payload: JSON.stringify({ channel, handler, ...result }),
        actor,
      });
      return result;
    }, unsubscribeTimeoutMs);
  }
}
