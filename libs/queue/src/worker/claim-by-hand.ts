import type { Channel } from '../channel/channel-registry';
import type { Claimer, Scanned } from '../claim/claimer';
import { ScanCursor } from '../claim/scan-cursor';
import type { Claim } from '../delivery/row';
import type { LaneHolds } from '../pause/lane-holds';
import { doChores } from './chores';
import { probingOf } from '../limits/probing';

/** Claims one delivery at a time, for callers that send without workers. */
export class ClaimByHand {
  constructor(
    private readonly claimer: Claimer,
    private readonly holds: LaneHolds,
  ) {}

  /** The delivery that has been due longest, first of those without a lane. Never one with an ordering key. */
  async unordered(channel: Channel): Promise<Claim | undefined> {
    await this.holds.written();
    const { name, lease } = channel;
    const [plain] = await this.claimer.claim(name, 1, lease, 0);
    if (plain) return plain;
    // First, since a retry may have been due for longer than what is ready.
    await this.claimer.makeReady(name);
    const inLane = await this.first(name, (cursor) => this.claimer.claimLanes(name, 1, lease, cursor));
    return inLane ?? (await this.claimer.claimHeld(name, 1, lease, probingOf(channel)))[0];
  }

  /** With or without an ordering key. */
  async any(channel: Channel): Promise<Claim | undefined> {
    const { name, lease } = channel;
    const heads = (cursor: ScanCursor): Promise<Scanned> =>
      this.claimer.claimHeads(name, 1, lease, cursor, probingOf(channel));
    return (await this.unordered(channel)) ?? (await this.first(name, heads));
  }

  private async first(channel: string, scan: (cursor: ScanCursor) => Promise<Scanned>): Promise<Claim | undefined> {
    for (const cursor = new ScanCursor(); !cursor.isDone;) {
      const scanned = await scan(cursor);
      if (scanned.claims[0]) return scanned.claims[0];
      const { readied, woken } = await doChores(this.claimer, channel, scanned, (error) => {
        throw error;
      });
      if (readied.length > 0 || woken) cursor.changed();
    }
    return undefined;
  }
}
