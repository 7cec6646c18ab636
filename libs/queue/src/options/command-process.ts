const mark = Symbol.for('nest-deliveries: this process runs commands');

type Marked = typeof globalThis & { [mark]?: true };

/**
 * Makes every `DeliveriesModule` of this process passive: no workers, no scheduled clean-up, no `LISTEN`, no metrics
 * and no schema check at startup. The mark is on the global object because a bundle may contain this file twice.
 */
export const markCommandProcess = (): void => void ((globalThis as Marked)[mark] = true);

export const isCommandProcess = (): boolean => (globalThis as Marked)[mark] === true;
