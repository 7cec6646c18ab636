import { opensTransactions } from '../clients/packages/frames';
import { DeliveriesLogger } from '../process/deliveries-logger';
import { framesOf, frameText } from '../send/stack-frames';

/** How long work may wait before a warning says for what, in ms. */
export const patience = 10_000;
/** Limits memory and log. */
const mostWarnings = 200;

/** Where a call was made. V8 formats the stack only if it is read. */
export type CallSite = Pick<Error, 'stack'>;

/** @param frames V8's default of 10 ends inside the database client */
export function callSite(frames = 40): CallSite {
  const { stackTraceLimit } = Error;
  Reflect.set(Error, 'stackTraceLimit', frames);
  const site = new Error();
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return site;
}

function placeOf({ stack = '' }: CallSite): string {
  const frame = framesOf(stack, '').find(({ isOfApplication }) => isOfApplication);
  return frame ? frameText(frame) : 'an unknown place';
}

/** Whether a package for `@Transactional()` opens a transaction here, as for `REQUIRES_NEW`. */
function isPropagation({ stack = '' }: CallSite): boolean {
  const frames = framesOf(stack, '');
  const first = frames.findIndex(({ isOfApplication }) => isOfApplication);
  const inner = first < 0 ? frames : frames.slice(0, first);
  return inner.some(({ name = '' }) => opensTransactions(name));
}

/** Warns of code that works in a test, but hangs or loses writes under load. Each warning is logged once per place. */
export class Traps {
  private readonly logger = new DeliveriesLogger();
  private readonly logged = new Set<string>();

  secondConnection(): void {
    // About 40 frames lie between a package's `REQUIRES_NEW` and this call.
    const site = callSite(80);
    if (isPropagation(site)) return;
    this.warn(
      `The code at ${placeOf(site)} takes a second connection inside a transaction. Its statements are not part of the transaction, and ` +
        "concurrent requests can deadlock the pool. Use the transaction's tx, or recorder.outside(() => …) if this is deliberate.",
    );
  }

  inOtherModule(): void {
    this.warn(
      `The call at ${placeOf(callSite())} is inside a transaction of another DeliveriesModule, so it commits by itself, even if that ` +
        "transaction rolls back. Use that module's recorder, or recorder.outside(() => …) if this is deliberate.",
    );
  }

  notAwaited(site: CallSite): void {
    this.warn(
      `The recorder.transaction at ${placeOf(site)} joined a transaction whose callback did not await it, so a rollback there undoes it ` +
        "too. Await it, or start independent work (a queue, loader or listener) in recorder.outside(() => …), or set nestedTransactions: 'separate'.",
    );
  }

  /** Like the next two, it returns the function to call when the wait is over. */
  waitForTurn(site: CallSite): () => void {
    return this.warnLater(
      () =>
        `The call at ${placeOf(site)} has waited ${patience / 1_000} s for its turn in the surrounding transaction. If an earlier call in ` +
        'that transaction awaits this one, as with a DataLoader, neither will end. Start it in recorder.outside(() => …).',
    );
  }

  waitForStatements(): () => void {
    return this.warnLater(
      () =>
        `A transaction has waited ${patience / 1_000} s for statements that its callback did not await. Await them, or give them their ` +
        'own transaction in recorder.outside(() => …).',
    );
  }

  waitForConnection(): () => void {
    return this.warnLater(
      () =>
        `recorder.transaction or recorder.emit has waited ${patience / 1_000} s for the database. If code inside your transactions takes a ` +
        'second connection, the pool may be deadlocked. Run their statements on tx, and record their events with recorder.record(tx, …).',
    );
  }

  private warnLater(text: () => string): () => void {
    const timer = setTimeout(() => this.warn(text()), patience).unref();
    return () => clearTimeout(timer);
  }

  private warn(text: string): void {
    if (this.logged.has(text) || this.logged.size >= mostWarnings) return;
    this.logged.add(text);
    this.logger.warn(text);
  }
}
