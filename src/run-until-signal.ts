/**
 * Signals within this time count as one, because npm forwards a terminal's Ctrl-C to a process that has already
 * received it.
 */
const duplicateSignalWindowMs = 300;

/** Resolves at the next SIGINT or SIGTERM. A second signal ends the process immediately with exit code 1. */
export function firstSignal(): Promise<void> {
  return new Promise((resolve) => {
    let firstSignalAt: number | undefined;
    const onSignal = (): void => {
      firstSignalAt ??= performance.now();
      resolve();
      if (performance.now() - firstSignalAt > duplicateSignalWindowMs) process.exit(1);
    };
    process.on('SIGINT', onSignal).on('SIGTERM', onSignal);
  });
}

/**
 * Runs a service until SIGINT or SIGTERM, then stops it and exits with code 0. A signal during startup takes effect
 * after it. If the start fails, stops what has already started and throws the error.
 */
export async function runUntilSignal(service: { start(): Promise<void>; stop(): Promise<void> }): Promise<void> {
  const signalled = firstSignal();
  try {
    await service.start();
    await signalled;
  } finally {
    await service.stop();
  }
  process.exit(0);
}
