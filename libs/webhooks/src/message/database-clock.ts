import { randomInt } from 'node:crypto';
import { v7 as uuidv7 } from 'uuid';

/** Ids stay in order across corrections of up to this many ms. */
const smallCorrection = 1_000;

/**
 * The database's time, as far as its answers have told. A message needs its time before it is stored, since the id and
 * the sealed body contain it. `webhook_publish` refuses a time that is off.
 */
export class DatabaseClock {
  /** From `performance.now()` to the database's time. */
  private offset = Date.now() - performance.now();
  private last = 0;
  private sequence = 0;

  /** In whole ms since 1970. */
  now(): number {
    const now = Math.floor(performance.now() + this.offset);
    if (now > this.last || now < this.last - smallCorrection) [this.last, this.sequence] = [now, randomInt(2 ** 31)];
    return this.last;
  }

  /**
   * A UUID of version 7 with the time that {@link now} returned last. `v7()` alone never goes back: after the clock of
   * the process was ahead once, all further ids would be.
   */
  newId(): string {
    return uuidv7({ msecs: this.last, seq: (this.sequence += 1) });
  }

  /**
   * Moves the clock as little as possible, so that it showed `time` between question and answer.
   *
   * @param askedAt by `performance.now()`
   */
  correct(time: number, askedAt: number): void {
    this.offset = Math.max(Math.min(this.offset, time - askedAt), time - performance.now());
  }
}
