import { setTimeout as sleep } from 'node:timers/promises';
import type { Kind, Recorder } from './contender';

export interface Offer {
  /** Transactions per second. */
  readonly rate: number;
  /** Deliveries per transaction. */
  readonly each?: number;
  readonly clients: number;
  readonly kindOf?: (n: number) => Kind;
  /** Called for each transaction with its first delivery, its number of deliveries, and the time just before the commit. */
  readonly onRecorded: (first: number, count: number, at: number) => void;
}

/**
 * Records at a steady rate until stopped, and catches up when it is late. @returns A function that stops it and waits
 * for open transactions
 */
export function offer(
  recorder: Recorder,
  { rate, each = 1, clients, kindOf = () => ({}), onRecorded }: Offer,
): () => Promise<void> {
  const began = performance.now();
  let next = 0;
  const stopped = new AbortController();
  const client = async (): Promise<void> => {
    while (!stopped.signal.aborted) {
      const transaction = next++;
      await sleep(Math.max(0, began + (transaction * 1_000) / rate - performance.now()));
      const first = transaction * each;
      const kinds = Array.from({ length: each }, (_, index) => kindOf(first + index));
      onRecorded(first, each, await recorder.record(first, kinds));
    }
  };
  const clientsDone = Promise.all(Array.from({ length: clients }, client));
  // The error is reported by the function that stops the recording.
  clientsDone.catch(() => undefined);
  return async () => {
    stopped.abort();
    await clientsDone;
  };
}
