/** A function of which at most one call runs at a time; see {@link singleFlight}. */
export interface SingleFlight<Result, Args extends unknown[] = []> {
  (...args: Args): Promise<Result>;
  /** The call in progress. */
  running?: Promise<Result> | undefined;
}

/** Wraps `work` so that a call during another call gets that call's promise. Its own arguments are then ignored. */
export function singleFlight<Result, Args extends unknown[]>(
  work: (...args: Args) => Promise<Result>,
): SingleFlight<Result, Args> {
  const call: SingleFlight<Result, Args> = (...args) => {
    call.running ??= work(...args).finally(() => (call.running = undefined));
    return call.running;
  };
  return call;
}
