import { Injectable } from '@nestjs/common';
import { onlyRow, OwnDatabase } from '../../../queue/src';

/** Converts times of this machine into those of the database, with which stored times can be compared. */
@Injectable()
export class DatabaseClock {
  constructor(private readonly database: OwnDatabase) {}

  /** Corrects a time by the smallest difference between the two clocks that one round trip allows. */
  async convert(localMs: number): Promise<Date> {
    const sentAtMs = Date.now();
    const { now } = onlyRow(await this.database.rows<{ now: Date }>('SELECT clock_timestamp() AS now', []));
    const aheadMs = Math.max(0, now.getTime() - Date.now());
    const behindMs = Math.max(0, sentAtMs - now.getTime());
    return new Date(localMs + aheadMs - behindMs);
  }
}
