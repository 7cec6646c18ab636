/** Aborts the sends in flight when the shutdown grace period ends. */
export class Shutdown {
  /** The functions that abort the sends in flight, one for each. */
  private readonly listeners = new Set<() => void>();
  /** Whether the grace period of the shutdown has ended. */
  private isGraceOver = false;

  /** Registers the function that aborts a send. It is called at once if the grace period has ended. */
  add(listener: () => void): void {
    this.listeners.add(listener);
    if (this.isGraceOver) listener();
  }

  /** Unregisters the function of a send that has returned. */
  delete(listener: () => void): void {
    this.listeners.delete(listener);
  }

  /** Ends the grace period, and aborts all sends in flight. */
  abort(): void {
    this.isGraceOver = true;
    for (const listener of this.listeners) listener();
  }
}
