/** A limit in bytes, because receivers decide the size of a session. A usual one has about 2 KB. */
const MAX_BYTES = 16 * 1024 * 1024;
/** Bytes that count for the origin and the entry itself. */
const OVERHEAD = 512;
/**
 * In ms. Resumed sessions skip the check of the certificate's dates and names, so they are only trusted for a short
 * time.
 */
const MAX_AGE = 10 * 60_000;

/** TLS sessions by origin. Resuming one saves the cryptographic work of a full handshake. */
export class TlsSessions {
  /** Least recently renewed first. */
  readonly #sessions = new Map<string, { session: Buffer; since: number }>();
  #bytes = 0;

  get(origin: string): Buffer | undefined {
    const known = this.#sessions.get(origin);
    if (known && performance.now() - known.since > MAX_AGE) {
      this.forget(origin);
      return undefined;
    }
    return known?.session;
  }

  /** The age counts from the full handshake. Tickets from resumed sessions don't extend it. */
  keep(origin: string, session: Buffer, resumed: boolean): void {
    const since = (resumed ? this.#sessions.get(origin)?.since : undefined) ?? performance.now();
    this.forget(origin);
    this.#sessions.set(origin, { session, since });
    this.#bytes += session.length + OVERHEAD;
    while (this.#bytes > MAX_BYTES) this.forget(this.#sessions.keys().next().value!);
  }

  forget(origin: string): void {
    const known = this.#sessions.get(origin);
    if (!known) return;
    this.#sessions.delete(origin);
    this.#bytes -= known.session.length + OVERHEAD;
  }
}
