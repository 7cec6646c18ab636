import { Injectable } from '@nestjs/common';
import { didYouMean } from '../../../../options/src';
import { handlerChannels, hasHandlers, KnownHandlers, OwnDatabase, Queue } from '../../../../queue/src';
import { ReceiverFinder } from '../../reading/describe/receiver-finder';
import { type DeliveryConditions, ofTenant } from '../../core/conditions';
import { ChannelList } from '../../judging/overview/channel-list';
import { HandlerList } from '../../reading/processes/handler-list';

/** Returns a row if the application's event exists. $1 id */
const eventSql = (schema: string): string => `SELECT FROM ${schema}.events e WHERE e.id = $1::uuid AND NOT e.audit`;

/**
 * Explains why the conditions of a bulk operation select nothing, if they have a name that no application knows. Such a
 * name is no error, because its application may not have started yet.
 */
@Injectable()
export class UnknownNames {
  constructor(
    private readonly database: OwnDatabase,
    private readonly channels: ChannelList,
    private readonly handlers: HandlerList,
    private readonly known: KnownHandlers,
    private readonly receivers: ReceiverFinder,
    private readonly queue: Queue,
  ) {}

  /** Returns the warning as a field of a result, or no field. A failed look-up must not fail the operation. */
  async findWarning(conditions: DeliveryConditions): Promise<{ readonly warning?: string }> {
    // The conditions of a tenant's own calls come from its endpoint.
    const problem = ofTenant in conditions ? undefined : await this.findProblem(conditions).catch(() => undefined);
    return problem === undefined ? {} : { warning: `${problem}, so no delivery is selected.` };
  }

  private async findProblem({ channel, handler, lane, eventId }: DeliveryConditions): Promise<string | undefined> {
    if (channel !== undefined) {
      const channels = [...(await this.channels.names()), ...handlerChannels];
      if (!channels.includes(channel)) {
        return `No channel ${JSON.stringify(channel)} is known${didYouMean(channel, channels)}`;
      }
    }
    const ofChannel = channel === undefined ? '' : ` of ${channel}`;
    const handlerName = handler ?? (hasHandlers(channel ?? '') && lane ? lane : undefined);
    if (handlerName !== undefined) {
      const names = await this.readHandlerNames(channel);
      if (!names.includes(handlerName)) {
        return `No handler ${JSON.stringify(handlerName)}${ofChannel} is known${didYouMean(handlerName, names)}`;
      }
    } else if (lane && !(await this.isKnownLane(channel, lane))) {
      return `No receiver ${JSON.stringify(lane)}${ofChannel} is known`;
    }
    if (eventId === undefined) return undefined;
    const events = await this.database.rows(eventSql(this.queue.schema), [eventId]);
    return events.length > 0 ? undefined : `No event with the id ${eventId} is stored`;
  }

  private async isKnownLane(channel: string | undefined, lane: string): Promise<boolean> {
    if ((await this.receivers.resolveLane(channel, lane)) !== undefined) return true;
    return (await this.readHandlerNames(channel)).includes(lane);
  }

  /** Lists the handlers of all applications. This process stores its own only at the end of its start, or never. */
  private async readHandlerNames(channel: string | undefined): Promise<string[]> {
    return [...(await this.handlers.all()), ...this.known.local]
      .filter((handler) => channel === undefined || handler.channel === channel)
      .map(({ name }) => name);
  }
}
