/**
 * Watches the timers of this length that are set from now on, so that a test needn't wait for a warning. It leaves out
 * timers that keep the process alive, such as the timeouts of statements.
 */
export function watchWarningTimers(lengthMs: number) {
  const set = jest.spyOn(globalThis, 'setTimeout');
  const clear = jest.spyOn(globalThis, 'clearTimeout');
  return {
    /** Fires each of those timers that has not been cleared. */
    fire(): void {
      for (const [index, [callback, ms]] of set.mock.calls.entries()) {
        const timer: NodeJS.Timeout = set.mock.results[index]!.value;
        if (ms !== lengthMs || timer.hasRef() || clear.mock.calls.flat().includes(timer)) continue;
        clearTimeout(timer);
        callback();
      }
    },
    close(): void {
      set.mockRestore();
      clear.mockRestore();
    },
  };
}
