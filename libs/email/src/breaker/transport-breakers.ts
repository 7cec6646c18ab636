import type { BeforeApplicationShutdown } from '@nestjs/common';
import type { TransportBreaker } from './transport-breaker';
import type { TransportName } from '../transport';

/** Keeps a circuit breaker for each transport that this process has used. */
export class TransportWatches implements BeforeApplicationShutdown {
  private readonly breakersByTransport = new Map<TransportName, TransportBreaker>();
  /** Whether the application is shutting down, so that new circuit breakers are stopped at once. */
  private isShuttingDown = false;

  constructor(
    private readonly createBreaker: (name: TransportName) => TransportBreaker,
    /** Whether the application has just one transport. */
    readonly hasSingleTransport: () => boolean,
  ) {}

  /** The circuit breakers that exist so far, by the name of their transport. */
  get all(): ReadonlyMap<TransportName, TransportBreaker> {
    return this.breakersByTransport;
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
}
