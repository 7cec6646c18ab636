import { handlerChannels } from '../../core/delivery/handler-rows';

/** Identifies a handler. */
interface HandlerId {
  readonly channel: string;
  readonly name: string;
}

/** The channels and handlers that one or more processes run. */
export interface Work {
  readonly channels: readonly string[];
  readonly handlers: readonly HandlerId[];
}

/**
 * The work that a process outside production leaves to live production processes. A script on a laptop would otherwise
 * send production's emails through its test relay. In production, this stays empty.
 */
export class Standby {
  /** The names of the handlers that production runs, by channel. */
  private handlers = new Map<string, Set<string>>();
  /** The channels in which production runs everything that this process could. */
  private channels = new Set<string>();
  /** Whether production runs a channel or a handler whose code this process has. */
  isActive = false;
  /** Called when work that this process had left to production is its own again. */
  onTakeOver: (() => void) | undefined;
  /** The functions that are called after each {@link update}. */
  readonly updateListeners = new Set<() => void>();

  /** Whether production runs this handler. */
  leavesHandler(channel: string, name: string): boolean {
    return this.handlers.get(channel)?.has(name) === true;
  }

  /** Whether this process must claim nothing in the channel. */
  leavesChannel(channel: string): boolean {
    return this.channels.has(channel);
  }

  /** Returns the part of `work` that this process leaves to production. */
  leftOf({ channels, handlers }: Work): Work {
    return {
      channels: channels.filter((name) => this.leavesChannel(name) && !handlerChannels.includes(name)),
      handlers: handlers.filter(({ channel, name }) => this.leavesHandler(channel, name)),
    };
  }

  /**
   * Replaces the work that production runs.
   *
   * @param own all work whose code this process has
   */
  update(production: Work, own: Work): void {
    const before = this.leftOf(own);
    this.handlers = new Map(production.handlers.map(({ channel }) => [channel, new Set()]));
    for (const { channel, name } of production.handlers) this.handlers.get(channel)!.add(name);
    const kept = own.handlers.filter(({ channel, name }) => !this.leavesHandler(channel, name));
    this.channels = new Set(production.channels.filter((name) => !kept.some(({ channel }) => channel === name)));
    this.isActive = sizeOf(this.leftOf(own)) > 0;
    if (sizeOf(this.leftOf(before)) < sizeOf(before)) this.onTakeOver?.();
    for (const listener of this.updateListeners) listener();
  }
}

const sizeOf = ({ channels, handlers }: Work): number => channels.length + handlers.length;
