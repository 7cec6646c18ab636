import type { BeforeApplicationShutdown } from '@nestjs/common';
import type { RelayWatch } from './relay-watch';
import type { TransportName } from './transport';

/** Keeps a circuit breaker for each transport that this process has used. */
export class TransportWatches implements BeforeApplicationShutdown {
  private readonly byName = new Map<TransportName, RelayWatch>();
  /** Whether the application is shutting down, so that new circuit breakers are stopped at once. */
  private isStopped = false;

  constructor(
    private readonly create: (name: TransportName) => RelayWatch,
    /** Whether the application has just one transport. */
    readonly hasOnlyOne: () => boolean,
  ) {}

  /** The circuit breakers that exist so far, by the name of their transport. */
  get all(): ReadonlyMap<TransportName, RelayWatch> {
    return this.byName;
  }

  /** Returns the circuit breaker of a transport, and creates it on first use. */
  of(name: TransportName): RelayWatch {
    const watch = this.byName.get(name) ?? this.create(name);
    this.byName.set(name, watch);
    if (this.isStopped) watch.stop();
    return watch;
  }

  /** Stops the probes of all transports. */
  beforeApplicationShutdown(): void {
    this.isStopped = true;
    for (const watch of this.byName.values()) watch.stop();
  }
}
