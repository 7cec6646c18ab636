import { type BeforeApplicationShutdown, Inject, Injectable } from '@nestjs/common';
import type { ResolvedEmailOptions } from '../email.options';
import { Transports } from '../transports/transports';
import type { Queue } from '../queue-providers';
import { optionsToken, pausedChannelsToken, queueToken } from '../tokens';
import type { TransportName } from '../transport';
import { retryEarlierPauses } from './earlier-pauses';
import { EarlyFailures } from './early-failures';
import { IsolatedRefusals } from './isolated-refusals';
import { TransportBreaker } from './transport-breaker';
import { TransportPause } from './transport-pause';

/** Keeps a circuit breaker for each transport that this process has used. */
@Injectable()
export class TransportBreakers implements BeforeApplicationShutdown {
  private readonly breakersByTransport = new Map<TransportName, TransportBreaker>();
  /** Whether the application is shutting down, so that new circuit breakers are stopped at once. */
  private isShuttingDown = false;
  private readonly earlyFailures: EarlyFailures;

  constructor(
    private readonly transports: Transports,
    @Inject(queueToken) private readonly queue: Queue,
    @Inject(optionsToken) private readonly options: ResolvedEmailOptions,
    @Inject(pausedChannelsToken) private readonly channels: readonly string[],
  ) {
    const { seam, pauses, operations } = queue;
    if (!transports.isEmpty) seam.afterStart(() => retryEarlierPauses(seam, pauses, channels));
    this.earlyFailures = new EarlyFailures(seam, operations, channels);
  }

  /** The circuit breakers that exist so far, by the name of their transport. */
  get all(): ReadonlyMap<TransportName, TransportBreaker> {
    return this.breakersByTransport;
  }

  /** Whether the application has just one transport. */
  hasSingleTransport(): boolean {
    return this.transports.isSingle();
  }

  /** Returns the circuit breaker of a transport, and creates it on first use. */
  forTransport(name: TransportName): TransportBreaker {
    const breaker = this.breakersByTransport.get(name) ?? this.createBreaker(name);
    this.breakersByTransport.set(name, breaker);
    if (this.isShuttingDown) breaker.stop();
    return breaker;
  }

  /** Stops the probes of all transports. */
  beforeApplicationShutdown(): void {
    this.isShuttingDown = true;
    for (const breaker of this.breakersByTransport.values()) breaker.stop();
  }

  private createBreaker(name: TransportName): TransportBreaker {
    const { queue, channels, options, transports } = this;
    const pause = new TransportPause(name, queue.pauses, queue.seam, transports.isSingle);
    const verifyRelay = name === 'module' ? transports.verifyRelay : undefined;
    const settings = { name, channels, probeIntervalMs: options.probeInterval, replyTimeoutMs: options.timeout };
    const isolated = new IsolatedRefusals(queue.seam, channels, transports.isSingle, options.probeInterval);
    return new TransportBreaker(verifyRelay, pause, queue.obstacles, this.earlyFailures, isolated, settings);
  }
}
