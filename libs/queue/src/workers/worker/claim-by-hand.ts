import type { Channel } from '../../channels/registry/channel-registry';
import { tuning } from '../../channels/registry/tuning';
import { waitingSql } from '../claim/poll.sql';
import type { Claimer, ScanResult } from '../claim/claimer';
import type { StoredLane } from '../claim/floor-ranges';
import { type Limits, noLimits } from '../claim/limits';
import { oldestLanesSql } from '../claim/oldest-lanes.sql';
import { ScanCursor } from '../claim/scan-cursor';
import type { WorkerDatabase } from '../../database/connections/worker-database';
import { type Claim, type ClaimPath, claimPaths } from '../../core/delivery/row';
import type { LaneHolds } from '../../channels/pause/lane-holds';
import { doChores } from './chores';
import { probeSchedule } from '../limits/probing';

/** Returns the limits with which a scan of handlers takes one delivery of this tenant, and none of another. */
const limitedTo = (tenant: string): Limits => ({
  ...noLimits,
  members: new Map([[tenant, { capacity: 1, guaranteed: 1 }]]),
  defaultMemberCapacity: 0,
  sameNameMemberCapacity: 0,
});

/** Claims one delivery at a time, for callers that send without workers. */
export class ClaimByHand {
  constructor(
    private readonly claimer: Claimer,
    private readonly holds: LaneHolds,
    private readonly database: WorkerDatabase,
    private readonly schema: string,
  ) {}

  /** Returns the channels that may have a due delivery. One statement replaces five empty claims for each of them. */
  async withDueWork(channels: readonly Channel[]): Promise<Channel[]> {
    const names = channels.map(({ name }) => name);
    const sql = waitingSql(this.schema);
    const rows = await this.database.query<Record<ClaimPath, boolean>>('deliveries_waiting_by_hand', sql, [names]);
    return channels.filter((_, index) => claimPaths.some((path) => rows[index]![path]));
  }

  /**
   * Claims the channel's delivery that has been due longest, preferring those without a lane. It never takes one with
   * an ordering key.
   */
  async claimUnordered(channel: Channel): Promise<Claim | undefined> {
    await this.holds.waitForWrites();
    const { name, lease, instance } = channel;
    const [plain] = await this.claimer.claim(name, 1, lease, 0);
    if (plain) return plain;
    // This comes before the scan, since a retry may have been due for longer than the deliveries that are ready.
    await this.claimer.makeReady(name);
    const oldest = instance[tuning]?.claimsOldestByHand ? await this.claimOldestOfHandlers(channel) : undefined;
    if (oldest) return oldest;
    const inLane = await this.scanUntilClaimed(channel, (cursor) =>
      this.claimer.claimLanes({ channel: name, slots: 1, lease, cursor }),
    );
    if (inLane) return inLane;
    const [inHeldLane] = await this.claimer.claimHeld(name, 1, lease, probeSchedule(channel));
    return inHeldLane;
  }

  /** Claims one due delivery of the channel. It takes one with an ordering key only if no other is due. */
  async claimAny(channel: Channel): Promise<Claim | undefined> {
    const { name, lease } = channel;
    const scanKeys = (cursor: ScanCursor): Promise<ScanResult> =>
      this.claimer.claimHeads({ channel: name, slots: 1, lease, cursor, probing: probeSchedule(channel) });
    return (await this.claimUnordered(channel)) ?? (await this.scanUntilClaimed(channel, scanKeys));
  }

  /**
   * Claims the delivery that has been due longest among all handlers and tenants. A scan would take the handlers in the
   * order of their names.
   */
  private async claimOldestOfHandlers({ name, lease }: Channel): Promise<Claim | undefined> {
    const sql = oldestLanesSql(this.schema);
    const candidates = await this.database.query<StoredLane>('deliveries_oldest_lanes', sql, [name]);
    // The oldest one may be paused, or belong to another application.
    for (const { tenant, lane } of candidates) {
      const cursor = new ScanCursor();
      cursor.detourTo({ group: lane, member: tenant });
      const { claims } = await this.claimer.claimLanes({
        channel: name,
        slots: 1,
        lease,
        cursor,
        limits: limitedTo(tenant),
      });
      if (claims[0]) return claims[0];
    }
    return undefined;
  }

  /** Repeats `scan` until it claims a delivery or has finished its round, and does the chores in between. */
  private async scanUntilClaimed(
    channel: Channel,
    scan: (cursor: ScanCursor) => Promise<ScanResult>,
  ): Promise<Claim | undefined> {
    const cursor = new ScanCursor();
    while (!cursor.isDone) {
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
