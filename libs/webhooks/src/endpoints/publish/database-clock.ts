import { randomInt } from 'node:crypto';
import { v7 as uuidv7 } from 'uuid';

/** The clock doesn't go back for corrections up to this size, so that ids stay in order. */
const maxAbsorbedCorrectionMs = 1_000;

/**
 * Estimates the database's time from its answers. A message needs its time before it is stored, since the id and the
 * sealed body contain it. `webhook_publish` refuses a time that is off.
 */
export class DatabaseClock {
  /** The difference between the database's time and `performance.now()`. */
  private offsetMs = Date.now() - performance.now();
  /** The time that {@link now} returned last, in ms since 1970. */
  private lastTime = 0;
  /** The counter that orders UUIDs within one millisecond. */
  private sequence = 0;

  /** Returns the estimated time of the database, in whole ms since 1970. */
  now(): number {
    const now = Math.floor(performance.now() + this.offsetMs);
    if (now > this.lastTime || now < this.lastTime - maxAbsorbedCorrectionMs) {
      this.sequence = randomInt(2 ** 31);
      this.lastTime = now;
    }
    return this.lastTime;
  }

  /**
   * Returns a UUID of version 7 with the time that {@link now} returned last. `v7()` alone never goes back: once the
   * process's clock had been ahead, all further ids would be too.
   */
  newId(): string {
    this.sequence += 1;
    return uuidv7({ msecs: this.lastTime, seq: this.sequence });
  }

  /**
   * Corrects the estimate as little as possible, so that it showed `time` at some moment during the query.
   *
   * @param time the database's answer, in ms since 1970
   * @param askedAt when the query was sent, by `performance.now()`
   */
  correct(time: number, askedAt: number): void {
    this.offsetMs = Math.max(Math.min(this.offsetMs, time - askedAt), time - performance.now());
  }
}
