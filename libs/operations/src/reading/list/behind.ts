/** The deliveries that wait behind others in their ordering keys, and may expire when their turn comes. */
export interface WaitingBehind {
  /**
   * How many later deliveries of the same ordering keys are past their `maxAge`, and expire without `restartAgeBehind`.
   * Missing if the count is zero, or if counting took too long.
   */
  readonly expiringBehind?: number;
  /** How many later deliveries belong to a channel whose `maxAge` this process doesn't know, if there are any. */
  readonly uncheckedBehind?: number;
}

/** Says how many deliveries would expire after a retry or cancel. Returns undefined if none would. */
export function expiryWarning({ expiringBehind = 0, uncheckedBehind = 0 }: WaitingBehind): string | undefined {
  const count = expiringBehind + uncheckedBehind;
  if (count === 0) return undefined;
  const [subject, verb, possessive] = count === 1 ? ['delivery', 'has', 'its'] : ['deliveries', 'have', 'their'];
  return (
    `${count.toLocaleString('en-US')} later ${subject} ${uncheckedBehind > 0 ? 'may have' : verb} waited for longer than ` +
    `${possessive} maxAge. Such a delivery fails without an attempt, and blocks its ordering key again.`
  );
}
