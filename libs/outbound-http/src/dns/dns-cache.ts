import { BoundedMap, secondMs } from '../../../utils/src';
import type { Resolver } from '../resolve';
import { type TtlResolver, findTtlResolver } from './dns-resolver';

/** The longest time for which a DNS answer is cached, even if its TTL is longer. */
const maxTtlSeconds = 30;
/** The maximum number of host names in the DNS cache. */
const maxCachedNames = 10_000;

/** The cached DNS lookup of one host name, which may still be running. */
interface DnsCacheEntry {
  readonly addresses: Promise<readonly string[]>;
  /** When the answer expires, by `performance.now()`. It is infinite while the lookup runs. */
  expiresAt: number;
  /** The number of attempts that have joined the lookup and have not aborted. */
  waiterCount: number;
  /** Cancels the lookup when no attempt waits for it any more. */
  readonly query: AbortController;
}

/** Keeps DNS answers for their TTL. It holds addresses, not verdicts: each attempt checks them again. */
export class DnsCache {
  /** The lookup of each host name, oldest first. */
  readonly #entries = new BoundedMap<string, DnsCacheEntry>(maxCachedNames);
  /**
   * Resolves a host name through the cache. Attempts share a running lookup. Errors are not cached, and neither are the
   * answers of a resolver that reports no TTL.
   */
  readonly resolve: Resolver;

  constructor(resolver: Resolver) {
    const resolveWithTtl = findTtlResolver(resolver);
    this.resolve = resolveWithTtl
      ? (hostname, signal) => this.#joinOrStartLookup(resolveWithTtl, hostname, signal)
      : resolver;
  }

  /** Drops the cached answer for a host name, so that the next attempt queries DNS again. */
  forget(hostname: string): void {
    this.#entries.delete(hostname);
  }

  /** Returns the addresses from a cached or running lookup, and starts a new lookup if there is neither. */
  #joinOrStartLookup(
    resolveWithTtl: TtlResolver,
    hostname: string,
    signal: AbortSignal | undefined,
  ): Promise<readonly string[]> {
    const cached = this.#entries.get(hostname);
    const isValid = cached && performance.now() < cached.expiresAt && !cached.query.signal.aborted;
    const entry = isValid ? cached : this.#startLookup(resolveWithTtl, hostname);
    if (entry.expiresAt === Infinity) {
      entry.waiterCount += 1;
      const stopWaiting = (): void => {
        entry.waiterCount -= 1;
        if (entry.waiterCount === 0) entry.query.abort();
      };
      signal?.addEventListener('abort', stopWaiting, { once: true });
    }
    return entry.addresses;
  }

  /** Starts a DNS lookup, and stores it as the newest entry of the cache. */
  #startLookup(resolveWithTtl: TtlResolver, hostname: string): DnsCacheEntry {
    const startedAt = performance.now();
    const query = new AbortController();
    const addresses = resolveWithTtl(hostname, query.signal).then(
      (answer) => {
        entry.expiresAt = startedAt + Math.min(answer.ttl, maxTtlSeconds) * secondMs;
        return answer.addresses;
      },
      (error: unknown) => {
        entry.expiresAt = 0;
        throw error;
      },
    );
    const entry: DnsCacheEntry = { addresses, expiresAt: Infinity, waiterCount: 0, query };
    this.#entries.delete(hostname);
    this.#entries.set(hostname, entry);
    return entry;
  }
}
