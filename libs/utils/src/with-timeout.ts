/**
 * Waits for `work`, but no longer than `timeoutMs`. Returns undefined if the work is late, and doesn't cancel it.
 *
 * @param timeoutMs a negative time counts as 0, because Node 24 warns of such a timer
 * @param options.ref whether the timer keeps the process alive. Default: true
 */
export async function withTimeout<T>(
  timeoutMs: number,
  work: Promise<T>,
  { ref = true }: { readonly ref?: boolean } = {},
): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<undefined>((resolve) => {
    timer = setTimeout(resolve, Math.max(0, timeoutMs), undefined);
    if (!ref) timer.unref();
  });
  try {
    return await Promise.race([work, timeout]);
  } finally {
    clearTimeout(timer);
  }
}
