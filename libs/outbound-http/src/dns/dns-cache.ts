import { BoundedMap, secondMs } from '../../../utils/src';
import type { Resolver } from '../resolve';
import { type LookUp, lookUpOf } from './dns-resolver';

/** The longest time for which a DNS answer is cached, even if its TTL is longer. */
const MAX_TTL = 30;
/** The maximum number of host names in the DNS cache. */
const MAX_NAMES = 10_000;

/** The cached DNS lookup of one host name, which may still be running. */
interface Entry {
  readonly addresses: Promise<readonly string[]>;
  /** When the answer expires, by `performance.now()`. It is infinite while the lookup runs. */
  expiresAt: number;
  /** The number of attempts that have joined the lookup and have not aborted. */
  waiting: number;
  /** Cancels the lookup when no attempt waits for it any more. */
  readonly query: AbortController;
}

/** Keeps DNS answers for their TTL. It holds addresses, not verdicts: each attempt checks them again. */
export class DnsCache {
  /** The lookup of each host name, oldest first. */
  readonly #entries = new BoundedMap<string, Entry>(MAX_NAMES);
  /**
   * Resolves a host name through the cache. Attempts share a running lookup. Errors are not cached, and neither are the
   * answers of a resolver that reports no TTL.
   */
  readonly resolve: Resolver;

  constructor(resolver: Resolver) {
    const lookUp = lookUpOf(resolver);
    this.resolve = lookUp ? (hostname, signal) => this.#join(lookUp, hostname, signal) : resolver;
  }

  /** Drops the cached answer for a host name, so that the next attempt queries DNS again. */
  forget(hostname: string): void {
    this.#entries.delete(hostname);
  }

  /** Returns the addresses from a cached or running lookup, and starts a new lookup if there is neither. */
  #join(lookUp: LookUp, hostname: string, signal: AbortSignal | undefined): Promise<readonly string[]> {
    const known = this.#entries.get(hostname);
    const isValid = known && performance.now() < known.expiresAt && !known.query.signal.aborted;
    const entry = isValid ? known : this.#ask(lookUp, hostname);
    if (entry.expiresAt === Infinity) {
      entry.waiting += 1;
      const stopWaiting = (): void => {
        entry.waiting -= 1;
        if (entry.waiting === 0) entry.query.abort();
      };
      signal?.addEventListener('abort', stopWaiting, { once: true });
    }
    return entry.addresses;
  }

  /** Starts a DNS lookup, and stores it as the newest entry of the cache. */
  #ask(lookUp: LookUp, hostname: string): Entry {
    const askedAt = performance.now();
    const query = new AbortController();
    const addresses = lookUp(hostname, query.signal).then(
      (answer) => {
        entry.expiresAt = askedAt + Math.min(answer.ttl, MAX_TTL) * secondMs;
        return answer.addresses;
      },
      (error: unknown) => {
        entry.expiresAt = 0;
        throw error;
      },
    );
    const entry: Entry = { addresses, expiresAt: Infinity, waiting: 0, query };
    this.#entries.delete(hostname);
    this.#entries.set(hostname, entry);
    return entry;
  }
}
