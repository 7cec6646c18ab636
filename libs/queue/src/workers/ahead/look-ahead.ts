import { BoundedMap } from '../../../../utils/src';
import type { LaneHolds } from '../../channels/pause/lane-holds';
import type { Channel } from '../../channels/registry/channel-registry';
import { tuning, type Tuning } from '../../channels/registry/tuning';
import { type Claim, type ScanPath, type SendOutcome, storedTenantOf } from '../../core/delivery/row';
import type { Claimer, ScanResult } from '../claim/claimer';
import { type Limits, noLimits, withClosedMembers } from '../claim/limits';
import { ScanCursor, type Visit } from '../claim/scan-cursor';
import { hasCapacity, memberKeyForClaim } from '../fairness/fair-share-allocator';
import type { SoloGate } from '../limits/solo-gate';
import { type Backlog, Backlogs, maxBacklogs } from './backlogs';
import { handlersThatMayWait, mayWait } from './eligibility';
import { latestWeight, Pace } from './pace';
import { maxWaitMs, queueName, queueOf, scanPathOf, WaitingRoom } from './waiting-room';

/** How many handlers and tenants have their pace remembered. */
const maxPaces = 1_000;
/**
 * If ordinary scans take longer than this on average, nothing is claimed ahead. Many claims would arrive too late to
 * start, and each return makes all processes scan from the beginning.
 */
const maxMeanScanMs = 30;
/**
 * How many scans in a row must have left a backlog before it is claimed ahead. A brief overflow ends by itself, and
 * would only pay for planning a further statement.
 */
const minScansOfBacklog = 8;

/** What a scan needs in order to claim ahead. */
export interface AheadScan {
  readonly slots: number;
  readonly limits: Limits;
  readonly cursor: ScanCursor;
  /** The handlers from which it takes. It takes nothing if a pause of one of them is near. */
  readonly aheadLanes: readonly string[];
  readonly reads: Tuning['reads'];
  /** How many members it visits at most. A scan of ordering keys also counts those, so it keeps the default. */
  readonly maxLookups: number | undefined;
}

/** The services that a {@link LookAhead} needs. */
export interface LookAheadParts {
  readonly claimer: Claimer;
  readonly holds: LaneHolds;
  readonly gate: SoloGate;
  /** Whether a handler is starting its backlog gradually after a hold. */
  readonly isInSlowStart: (handler: string) => boolean;
  /** Called when claims that could not start are back in the table. */
  readonly onReturned: (path: ScanPath) => void;
}

/** Decides what a channel claims ahead, and which waiting claim starts next. `README.md` has the rules. */
export class LookAhead {
  readonly backlogs = new Backlogs();
  private readonly room: WaitingRoom;
  private readonly handlers: ReadonlySet<string>;
  /** The pace of each queue of the waiting room, by its name. */
  private readonly paces = new BoundedMap<string, Pace>(maxPaces);
  /** Scans that claim ahead have their own positions, so that they take no turn away from the others. */
  private readonly cursors = { lane: new ScanCursor(), ordered: new ScanCursor() };
  /** When an attempt last ended in a way that may have paused the channel, by `performance.now()`. */
  private mayHavePausedAt = -Infinity;
  /** The moving average of the time that ordinary scans take to return their claims. */
  private meanScanMs = 0;

  constructor(
    private readonly channel: Channel,
    private readonly parts: LookAheadParts,
  ) {
    this.handlers = handlersThatMayWait(channel);
    const onReturned = (first: Claim): void => parts.onReturned(scanPathOf(first));
    const giveBack = (claims: readonly Claim[]): Promise<void> => {
      const first = claims[0]!;
      this.paces.get(queueOf(first))?.backOff();
      // If the first try fails, the scan that follows it finds nothing, so the later one needs its own.
      return parts.claimer.giveBack(
        claims,
        ({ wasDueAt }) => wasDueAt,
        () => onReturned(first),
      );
    };
    this.room = new WaitingRoom(parts.gate, giveBack, onReturned);
  }

  /** Whether claims wait for a slot, or are being returned. */
  get hasClaims(): boolean {
    return !this.room.isEmpty;
  }

  /** Whether claims from this path wait for a slot, or are being returned. */
  hasClaimsOn(path: ScanPath): boolean {
    return this.room.firstClaims.some((claim) => scanPathOf(claim) === path);
  }

  /** Whether other claims of this claim's handler and tenant wait for a slot. */
  hasClaimsBeside(claim: Claim): boolean {
    return this.room.count(queueOf(claim)) > 0;
  }

  /** Notes how long an ordinary scan has taken, and which backlogs it has left. */
  recordScan(path: ScanPath, { claims: [first], visits }: ScanResult): void {
    this.backlogs.update(path, visits);
    if (!first) return;
    // One stall, such as planning the statement on a new connection, must not outweigh the other scans.
    const durationMs = Math.min(performance.now() - first.askedAt, maxWaitMs);
    this.meanScanMs += latestWeight * (durationMs - this.meanScanMs);
  }

  /** Counts an attempt that has ended for the pace of its handler and tenant. */
  recordEnd(claim: Claim, durationMs: number): void {
    const handler = memberKeyForClaim(claim).group;
    if (!this.handlers.has(handler)) return;
    let pace = this.paces.get(queueOf(claim));
    if (!pace) {
      const { caps, workers, concurrency } = this.channel;
      pace = new Pace(() => caps?.get(handler) ?? workers * concurrency);
      this.paces.set(queueOf(claim), pace);
    }
    if (mayWait(claim)) pace.recordEnd(durationMs);
    else pace.rest();
  }

  /**
   * Notes the outcome of an attempt. A channel that holds no lanes pauses itself instead, so after a retry or a
   * postponement, none of its earlier claims may start.
   */
  recordOutcome({ type }: SendOutcome): void {
    const holdsLanes = this.channel.instance[tuning]?.handlers?.holdsLanes ?? true;
    if (!holdsLanes && (type === 'retry' || type === 'postponed')) this.mayHavePausedAt = performance.now();
  }

  /** The backlogs of which a scan should claim ahead now. */
  wanted(): Backlog[] {
    if (this.paces.size === 0) return [];
    const backlogs = this.backlogs.current();
    if (this.backlogs.areTooMany) return [];
    // Waiting until half of a queue has started makes the claims fewer and larger.
    return backlogs.filter((backlog) => 2 * this.room.count(backlog.queue) < this.allowance(backlog));
  }

  /** Whether a backlog that only an ordinary scan will serve has the capacity for a free slot. */
  isContested(limits: () => Limits): boolean {
    const isUnserved = (backlog: Backlog): boolean => this.room.count(backlog.queue) + this.allowance(backlog) === 0;
    return this.backlogs.current().some((backlog) => isUnserved(backlog) && hasCapacity(limits(), backlog));
  }

  /** Whether a backlog has capacity left, although none of its claims waits. */
  hasIdleCapacity(limits: () => Limits): boolean {
    return this.backlogs
      .current()
      .some((backlog) => this.room.count(backlog.queue) === 0 && hasCapacity(limits(), backlog));
  }

  /** Returns the limits of an ordinary scan, in which no delivery overtakes a waiting claim. */
  closeQueues(path: ScanPath, limits: Limits): Limits {
    const firstClaims = this.room.firstClaims.filter((claim) => scanPathOf(claim) === path);
    return firstClaims.length === 0 ? limits : withClosedMembers(limits, firstClaims.map(storedTenantOf));
  }

  /**
   * Plans a scan that fills the queues of a path, or returns undefined if none is low. The scan visits all other
   * members too, and so sees who else waits.
   */
  planScan(path: ScanPath): AheadScan | undefined {
    if (!this.wanted().some((backlog) => backlog.path === path)) return undefined;
    const members = new Map<string, { capacity: number; guaranteed: number }>();
    const handlers = new Set<string>();
    for (const backlog of this.backlogs.current()) {
      const capacity = this.allowance(backlog) - this.room.count(backlog.queue);
      if (backlog.path !== path || capacity <= 0) continue;
      members.set(backlog.member, { capacity, guaranteed: capacity });
      handlers.add(backlog.group);
    }
    const limits = { ...noLimits, members, defaultMemberCapacity: 0, sameNameMemberCapacity: 0 };
    const reads = this.channel.instance[tuning]?.reads;
    // Among thousands of tenants, this many visits are enough to find that there are too many backlogs.
    const maxLookups = path === 'lane' ? 2 * maxBacklogs : undefined;
    return { slots: limits.free, limits, cursor: this.cursors[path], aheadLanes: [...handlers], reads, maxLookups };
  }

  /**
   * Lets the claims of such a scan wait.
   *
   * @returns the scan's visits, in which `hasMore` also covers the ordering keys before the scan's position
   */
  admit(path: ScanPath, { limits, cursor }: AheadScan, { claims, visits, start }: ScanResult): Visit[] {
    for (const member of limits.members.keys()) {
      const queue = queueName(path, member);
      const ofMember = claims.filter((claim) => storedTenantOf(claim) === member);
      if (ofMember.length > 0) this.enqueue(queue, ofMember);
      else if (!start.keys.has(member)) this.paces.get(queue)?.rest();
    }
    cursor.restart();
    for (const { group } of visits) cursor.restartGroup(group);
    const beganAmongKeys = ({ member, nextKey }: Visit): boolean => start.keys.has(member) && nextKey !== null;
    const fullVisits = visits.map((visit) => (beganAmongKeys(visit) ? { ...visit, hasMore: true } : visit));
    this.backlogs.clear(path, fullVisits);
    this.backlogs.update(path, fullVisits);
    return fullVisits;
  }

  /** Claims nothing ahead for a while in the queues of a scan that has failed. */
  backOff(path: ScanPath, { limits }: AheadScan): void {
    for (const member of limits.members.keys()) this.paces.get(queueName(path, member))?.backOff();
  }

  /**
   * Removes and returns the next waiting claim that a scan with these limits could take.
   *
   * @param beside limits the choice to the queue of this claim
   */
  takeNext(limits: () => Limits, beside?: Claim): Claim | undefined {
    this.room.returnIf(
      ({ delivery, askedAt }) =>
        askedAt <= this.mayHavePausedAt || this.parts.holds.hasHeldHandler(delivery.lane!, askedAt),
    );
    return this.room.takeNext((claim) => {
      if (beside && queueOf(claim) !== queueOf(beside)) return false;
      return hasCapacity(limits(), { ...memberKeyForClaim(claim), isFull: false });
    });
  }

  /** Returns all waiting claims, and resolves when that is written. */
  close(): Promise<void> {
    return this.room.close();
  }

  private enqueue(queue: string, claims: readonly Claim[]): void {
    const pace = this.paces.get(queue);
    // The queue may have been returned while the scan ran, and these claims would overtake its deliveries.
    const mayAllWait = pace?.isResting === false && claims.every(mayWait);
    pace?.measurePayloads(claims);
    this.room.add(
      queue,
      claims.toSorted((a, b) => a.wasDueAt - b.wasDueAt),
    );
    if (!mayAllWait) this.room.returnIf((first) => queueOf(first) === queue);
  }

  private allowance({ queue, group, scans }: Backlog): number {
    if (scans < minScansOfBacklog || this.meanScanMs > maxMeanScanMs || this.parts.isInSlowStart(group)) return 0;
    return this.paces.get(queue)?.allowance ?? 0;
  }
}
