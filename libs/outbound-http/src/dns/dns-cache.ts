import type { Resolver } from '../resolve';
import { type LookUp, lookUpOf } from './dns-resolver';

/** In seconds. */
const MAX_TTL = 30;
const MAX_NAMES = 10_000;

interface Entry {
  readonly addresses: Promise<readonly string[]>;
  /** In ms of the monotonic clock. Infinite while the lookup runs. */
  expiresAt: number;
  /** Attempts that joined the lookup and have not given up. */
  waiting: number;
  readonly query: AbortController;
}

/** Keeps DNS answers for their TTL. It holds addresses, not verdicts: each attempt checks them again. */
export class DnsCache {
  /** Oldest first. */
  readonly #entries = new Map<string, Entry>();
  /**
   * Attempts share a running lookup. Errors are not kept, and neither are the answers of a resolver that reports no
   * TTL.
   */
  readonly resolve: Resolver;

  constructor(resolver: Resolver) {
    const lookUp = lookUpOf(resolver);
    this.resolve = lookUp ? (hostname, signal) => this.#join(lookUp, hostname, signal) : resolver;
  }

  forget(hostname: string): void {
    this.#entries.delete(hostname);
  }

  #join(lookUp: LookUp, hostname: string, signal: AbortSignal | undefined): Promise<readonly string[]> {
    const known = this.#entries.get(hostname);
    const isValid = known && performance.now() < known.expiresAt && !known.query.signal.aborted;
    const entry = isValid ? known : this.#ask(lookUp, hostname);
    if (entry.expiresAt === Infinity) {
      entry.waiting += 1;
      signal?.addEventListener('abort', () => --entry.waiting === 0 && entry.query.abort(), { once: true });
    }
    return entry.addresses;
  }

  #ask(lookUp: LookUp, hostname: string): Entry {
    const askedAt = performance.now();
    const query = new AbortController();
    const addresses = lookUp(hostname, query.signal).then(
      (answer) => {
        entry.expiresAt = askedAt + Math.min(answer.ttl, MAX_TTL) * 1_000;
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
    if (this.#entries.size > MAX_NAMES) this.#entries.delete(this.#entries.keys().next().value!);
    return entry;
  }
}
