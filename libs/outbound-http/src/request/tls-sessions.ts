// TLS sessions are resumed, which saves about a fifth of the CPU time of a new HTTPS connection.
import { minuteMs } from '../../../utils/src';

/**
 * The maximum size of all cached TLS sessions. The limit is in bytes, because receivers decide the size of a session. A
 * usual one has about 2 KB.
 */
const maxCacheBytes = 16 * 1024 * 1024;
/** The bytes that each cached TLS session counts in addition to its size, for the origin and the map's entry. */
const entryOverheadBytes = 512;
/**
 * How long after a full handshake its TLS session may be resumed. Resuming skips the check of the certificate's dates
 * and names, so the time is short.
 */
const maxSessionAgeMs = 10 * minuteMs;

/** Caches one TLS session for each origin. Resuming one saves the cryptographic work of a full handshake. */
export class TlsSessions {
  /** Each origin's TLS session and the time of its full handshake, least recently renewed first. */
  readonly #sessions = new Map<string, { session: Buffer; since: number }>();
  /** The size of all cached sessions, including their overhead. */
  #totalBytes = 0;

  /** Returns the TLS session to resume for an origin, unless it is too old. */
  get(origin: string): Buffer | undefined {
    const cached = this.#sessions.get(origin);
    if (cached && performance.now() - cached.since > maxSessionAgeMs) {
      this.forget(origin);
      return undefined;
    }
    return cached?.session;
  }

  /**
   * Stores an origin's TLS session, and evicts the oldest ones if the cache is too large. The age counts from the full
   * handshake, so tickets from resumed sessions don't extend it.
   */
  keep(origin: string, session: Buffer, resumed: boolean): void {
    const since = (resumed ? this.#sessions.get(origin)?.since : undefined) ?? performance.now();
    this.forget(origin);
    this.#sessions.set(origin, { session, since });
    this.#totalBytes += session.length + entryOverheadBytes;
    for (const oldest of this.#sessions.keys()) {
      if (this.#totalBytes <= maxCacheBytes) break;
      this.forget(oldest);
    }
  }

  /** Drops an origin's TLS session, so that its next connection makes a full handshake. */
  forget(origin: string): void {
    const cached = this.#sessions.get(origin);
    if (!cached) return;
    this.#sessions.delete(origin);
    this.#totalBytes -= cached.session.length + entryOverheadBytes;
  }
}
