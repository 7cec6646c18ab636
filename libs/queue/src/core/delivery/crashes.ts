/** A delivery whose workers have crashed at least this many times is sent alone, while no other send runs. */
export const minCrashesToSendAlone = 3;

/**
 * An SQL condition: a crash would count for the claim of the delivery `d`. A suspect holds its claim while it waits for
 * other work, which may be what kills the process. So it gets further crashes only after `markAloneSql`.
 */
export const isCrashCounted = `(d.crashes < ${minCrashesToSendAlone} OR d.run_attempt IS NOT DISTINCT FROM d.attempts)`;
