import { Injectable } from '@nestjs/common';
import { DeliveriesLogger } from '../process/deliveries-logger';
import { Queue } from '../queue';
import { ChannelRegistry } from './channel-registry';
import { KnownHandlers } from './known-handlers';

/** Limits memory and log if an application makes up its event types. */
const mostTypes = 100;

/** Events of the package itself, which most applications have no channel for. */
const ownType = /^webhook_endpoint_/;

const declaredTypes = new Set<string>();

/** Notes an event type that is meant for handlers. */
export function declareEventType(type: string): void {
  if (declaredTypes.size < 100 * mostTypes) declaredTypes.add(type);
}

/**
 * Reports events without deliveries, once per type: the channel that should have got them may be in another
 * application.
 */
@Injectable()
export class UnwantedEvents {
  private readonly logger = new DeliveriesLogger();
  private readonly seen = new Set<string>();
  private readonly suspects: string[] = [];

  constructor(
    private readonly channels: ChannelRegistry,
    private readonly queue: Queue,
    private readonly handlers: KnownHandlers,
  ) {}

  /**
   * @param count drafts and queries that the channels returned for an event of this type
   * @throws ChannelDefinitionError during startup, if a channel could not be asked yet
   */
  note(type: string, count: number): void {
    this.channels.admit(type);
    if (this.seen.has(type) || this.seen.size >= mostTypes) return;
    this.seen.add(type);
    if (count === 0 && !ownType.test(type)) this.suspects.push(type);
  }

  /**
   * Logs the types that were noted so far, once `refresh` has read the subscriptions: one may be newer than this
   * process knows.
   */
  async logAfter(refresh: () => Promise<void>): Promise<void> {
    const types = this.suspects.splice(0);
    await refresh();
    for (const type of types) if (this.handlers.incomingFor(type).length === 0) this.log(type);
  }

  private log(type: string): void {
    const { run } = this.queue.options;
    const all = this.channels.all();
    const sends = all.some(({ name, workers }) => workers > 0 && (!run || run.includes(name)));
    const kinds = all.some(({ lanes }) => !lanes) ? 'channels and handlers' : 'handlers';
    const names = all.flatMap(({ name, lanes }) => [...(lanes?.keys() ?? [name])]);
    const isDeclared = declaredTypes.has(type);
    const ofProviders = isDeclared ? ' If you wrote a handler for it, add its class to the providers of a module.' : '';
    // A process that sends usually has all channels, and they may ignore an event. In production, a declared one may be
    // recorded for later.
    const isSuspect = !sends || (isDeclared && process.env.NODE_ENV !== 'production');
    this.logger[isSuspect ? 'warn' : 'debug'](
      `Event ${JSON.stringify(type)} caused no delivery. record calls only the ${kinds} of this application (` +
        `${names.join(', ') || 'none'}).${ofProviders} If another application has one for this event, import its module here too, or let its handlers subscribe.`,
    );
  }
}
