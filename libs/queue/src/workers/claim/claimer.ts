import { setTimeout as sleep } from 'node:timers/promises';
import { tuning, type Tuning } from '../../channels/registry/tuning';
import type { Channel } from '../../channels/registry/channel-registry';
import { BatchLoader } from '../../database/connections/batch-loader';
import { orderValues } from '../../database/connections/named-sql';
import { statementTextCache } from '../../database/connections/statement-text-cache';
import type { WorkerDatabase } from '../../database/connections/worker-database';
import type { NextEventTicks } from '../../core/calendar/recurrence';
import { newClaimToken } from '../../core/delivery/claim-token';
import {
  toArrayLiteral,
  type Claim,
  claimOf,
  type ClaimPath,
  claimPaths,
  type ClaimRow,
  type QueuePosition,
  type ScanPath,
  scanPaths,
  storedTenantOf,
} from '../../core/delivery/row';
import type { Probing } from '../../channels/pause/lane-holds';
import { areValidSql, giveBackSql, markAloneSql, postponeSql, renewSql, uncountCrashSql } from './after-claim.sql';
import { renewBatchSql } from './batch.sql';
import { CopyCheck } from './copy-check';
import type { StoredLane } from './floor-ranges';
import type { FloorMeasurement, ScanFloors } from './floors';
import { type Limits, noLimits, type FastPathLimits } from './limits';
import { waitingSql } from './poll.sql';
import { RefusedClaims } from './refused-claims';
import type { ScanCursor, ScanReport, ScanStart, ClaimOrigin, Visit } from './scan-cursor';
import {
  aheadStatement,
  type ClaimParameter,
  scanLayout,
  statementName,
  recordedStatement,
  type ScanParameter,
  type Statement,
  statements,
  statementText,
  type Variant,
} from './statements';
import type { Position } from './round-robin-positions';

/** The result of a scan of lanes or ordering keys: its claims, its visits, and the follow-up work that it found. */
export interface ScanResult extends ScanReport, ClaimOrigin {
  readonly claims: Claim[];
  /** Whether scheduled deliveries have become due, so that {@link Claimer.makeReady} has something to do. */
  readonly becameDue: boolean;
  /** Whether the probe of a held lane may be due. Only scans of lanes report this. */
  readonly probesDue?: boolean;
  /** Whether {@link Claimer.claimHeld} may find a delivery that is about to expire. Only scans of lanes report this. */
  readonly anyHeld?: boolean;
  /** Whether a hold has ended, so that {@link Claimer.wakeParked} has work. Only scans of lanes report this. */
  readonly holdsOver?: boolean;
  /** Whether a scan of ordering keys has released a cancelled head, or replaced deliveries. */
  readonly released?: boolean;
}

/** The result of a claim by id, which takes deliveries that were just recorded. */
export interface RecordedClaims {
  readonly claims: Claim[];
  /** Whether due deliveries remain for a scan, for example because the slots were full. */
  readonly hasMore: boolean;
  /** Whether the statement claimed nothing because other claims were first. */
  readonly wasLate: boolean;
}

/** What a scan of lanes may claim, and where it starts. */
export interface ScanRequest {
  readonly channel: string;
  /** The most deliveries. */
  readonly slots: number;
  /** The duration of the lease, in ms. */
  readonly lease: number;
  /** The position of the scan, which the scan advances. */
  readonly cursor: ScanCursor;
  /** Default: none. */
  readonly limits?: Limits;
  readonly floors?: ScanFloors | undefined;
  /** The lanes from which the scan claims ahead. Undefined for a scan that fills free slots. */
  readonly aheadLanes?: readonly string[];
  /** What a scan that claims ahead reads with each delivery. */
  readonly reads?: Tuning['reads'];
  /** How many keys or lanes the scan looks up at most. Default: {@link defaultMaxLookups}. */
  readonly maxLookups?: number | undefined;
}

/** What a scan of ordering keys may claim, and where it starts. */
interface HeadsRequest extends ScanRequest {
  readonly probing: Probing;
  /** Whether to look for heads that would expire in held lanes. Default: true. */
  readonly readsHeld?: boolean;
}

/** The limits of the claim for a batch. */
interface BatchLimits {
  /** The most deliveries. */
  readonly slots: number;
  /** The size of the payloads as JSON from which no further delivery is taken. */
  readonly maxBytes: number;
  /** The duration of the lease, in ms. */
  readonly lease: number;
  /** The age from which a delivery is left to the scans, which fail it, in ms. */
  readonly maxAge: number;
}

/** Which retries of a batch handler to defer, and until when. Times are in ms since 1970. */
interface Deferral {
  /** Retries that fell due at this time or later stay as they are. */
  readonly dueBefore: number;
  readonly dueAt: number;
  /** The most deliveries. */
  readonly most: number;
}

/** The first row of a scan's result, with its report. */
type ScanRow = { readonly report: Omit<ScanResult, 'claims' | 'start'> };

/** What a poll found for one channel: which claim paths may have work, and whether the database is a copy or paused. */
type PollRow = Record<ClaimPath | 'copied' | 'paused', boolean> & { readonly event_ticks: NextEventTicks };

/** A row of a claim by id: a claimed delivery if there is one, and the totals that `claimRecordedSql` describes. */
type RecordedRow = (ClaimRow | { id: null }) & { found: number; has_left: boolean | null };

/** How many keys or lanes one scan looks up at most. The next scan continues where it stopped. */
const defaultMaxLookups = 1_000;
/** How many deliveries one statement parks, wakes, puts to sleep or makes ready at most. Each takes 25 µs. */
const moveBatchSize = 1_000;
/** How many deliveries of a lane are unparked at a time after a hold, so that the next hold moves no more. */
const maxUnparkedPerLane = 200;
/** How often a write that marks or returns claims, or undoes a crash, is tried in all, if PostgreSQL doesn't answer. */
const maxWriteTries = 20;
/** How long to wait before such a write is tried again. */
const writeRetryDelayMs = 3_000;

/**
 * The query option that lets a statement run again if its reply was lost. That is safe for claims: what the first run
 * has claimed waits for its lease to expire either way.
 */
const repeatable = { mayRepeat: true };

/** The values of a statement's named parameters. Every statement is about one channel. */
type ParameterValues<Parameter extends string> = Readonly<Record<NoInfer<Parameter>, unknown>> & {
  readonly channel: string;
};
/** The parameters that callers supply for every claim statement. The claimer adds the token itself. */
type CallerParameter = Exclude<ClaimParameter, 'token'>;

/** Claims deliveries for this process, and returns claims that it won't send. */
export class Claimer {
  /** Returns the cached text of a statement for this claimer's schema. */
  private readonly cachedText: ReturnType<typeof statementTextCache>;
  /** Combines the validity checks of several claims into one statement. */
  private readonly validityChecks = new BatchLoader((claims: readonly Claim[]) => this.areValid(claims));
  /** Combines the polls of several channels into one statement. */
  private readonly polls = new BatchLoader((channels: readonly string[]) =>
    this.database.query<PollRow>('deliveries_waiting', this.cachedText(waitingSql), [channels], repeatable),
  );
  /** The cached SQL of the claim statements, by the name under which each variant is prepared. */
  private readonly variantTexts = new Map<string, string>();
  /** Reports the statements that PostgreSQL refuses as obstacles. */
  private readonly refusedClaims: RefusedClaims;
  /** When the last poll of each channel found no pause of a whole channel, by `performance.now()`. */
  readonly unpausedAt = new Map<string, number>();
  /** The check that pauses sending in a copied database. It must run before the first claim. */
  readonly copyCheck: CopyCheck;
  /** Called after each poll, which also reads when the schedules of events are due. */
  onEventTicks: ((next: NextEventTicks) => void) | undefined;

  constructor(
    private readonly database: WorkerDatabase,
    private readonly schema: string,
    startPaused = false,
    private readonly getKnownWork: (channel: string) => string | undefined = () => undefined,
    private readonly isHandlerChannel: (channel: string) => boolean = () => false,
  ) {
    this.cachedText = statementTextCache(schema);
    this.refusedClaims = new RefusedClaims(database.obstacles);
    this.copyCheck = new CopyCheck(database, this.refusedClaims, startPaused);
  }

  /**
   * Polls for the claim paths on which a channel might have work. A listed path may turn out to have nothing due, but
   * no path with due deliveries is missing. Channels that poll at the same time share a statement.
   */
  async waiting(channel: string): Promise<ClaimPath[]> {
    const askedAt = performance.now();
    const [row] = await this.refusedClaims.watch('deliveries_waiting', channel, async () => [
      await this.polls.load(channel),
    ]);
    this.unpausedAt.set(channel, row.paused ? -Infinity : askedAt);
    await this.copyCheck.observe(row.copied);
    this.onEventTicks?.(row.event_ticks);
    return claimPaths.filter((path) => row[path]);
  }

  /**
   * Claims up to `slots` due deliveries without an ordering key or a lane, longest due first.
   *
   * @param lease in ms
   * @param dueFrom lower bound of the due time, in microseconds since 1970; 0 for none
   */
  async claim(channel: string, slots: number, lease: number, dueFrom: number): Promise<Claim[]> {
    const position = { channel, ordering_key: null, lane: '', tenant: '' };
    const { claims } = await this.runClaim(statements.plain, { channel, slots, lease, dueFrom }, position);
    return claims.toSorted(compareDueTimes);
  }

  /**
   * Claims the deliveries of events that have just been committed, longest due first. It reports no refusal, since a
   * scan follows an error.
   *
   * @param closedLanes lanes that get nothing
   */
  async claimRecorded(
    { name: channel, lease, instance }: Channel,
    path: ClaimPath,
    events: readonly string[],
    { slots, groups, defaultGroupCapacity }: FastPathLimits,
    closedLanes: readonly string[],
  ): Promise<RecordedClaims> {
    const askedAt = performance.now();
    const token = newClaimToken();
    const rows: RecordedRow[] = await this.run(recordedStatement(path, instance[tuning]?.reads), {
      channel,
      slots,
      lease,
      token,
      events: toArrayLiteral(events),
      closedLanes,
      groupLimits: toJsonObject(groups),
      defaultGroupCapacity,
    });
    const claims: Claim[] = [];
    for (const row of rows) {
      if (row.id !== null) claims.push(claimOf(row, row, token, askedAt));
    }
    const { found, has_left } = rows[0]!;
    return {
      claims: claims.toSorted(compareDueTimes),
      hasMore: has_left === true || (claims.length === slots && found > slots),
      wasLate: claims.length === 0 && found > 0,
    };
  }

  /** Claims up to `slots` due deliveries lane by lane. */
  claimLanes(request: ScanRequest): Promise<ScanResult> {
    const { channel, slots, lease, floors } = request;
    const statement = floors ? statements.lanesFromFloors : statements.lanes;
    return this.scan<never>(statement, request, () => ({ channel, slots, lease }));
  }

  /** Claims further deliveries for the call of `first`, longest due first. */
  async claimBatch(first: Claim, limits: BatchLimits): Promise<Claim[]> {
    const { channel, destination } = first.delivery;
    const position = { channel, ordering_key: null, lane: first.delivery.lane!, tenant: storedTenantOf(first) };
    const values = {
      ...position,
      ...limits,
      destination,
      firstId: first.delivery.id,
      attempt: first.attempt,
      dueFrom: first.wasDueAt,
    };
    const { claims } = await this.runClaim(statements.batch, values, position);
    return claims.toSorted(compareDueTimes);
  }

  /** Defers due retries that wait behind `first`, and returns their number. */
  async deferRetries(first: Claim, { dueBefore, dueAt, most }: Deferral): Promise<number> {
    const { channel, lane } = first.delivery;
    const timesUs = { dueFrom: first.wasDueAt, dueBefore: dueBefore * 1_000, dueAt: dueAt * 1_000 };
    const values = { channel, lane, tenant: storedTenantOf(first), most, ...timesUs };
    const [row]: { deferred: number }[] = await this.run(statements.deferRetries, values);
    return row!.deferred;
  }

  /** Finds the due time at which the waiting deliveries of each busy lane begin; see `Floors`. */
  async measureFloors(channel: string, busyLanes: readonly StoredLane[]): Promise<FloorMeasurement> {
    const tenants = busyLanes.map(({ tenant }) => tenant);
    const lanes = busyLanes.map(({ lane }) => lane);
    const [row]: FloorMeasurement[] = await this.run(statements.floors, { channel, tenants, lanes });
    return row!;
  }

  /**
   * Claims deliveries of held lanes: probes that show whether the receiver is back, and deliveries that would expire
   * during the hold.
   */
  async claimHeld(
    channel: string,
    slots: number,
    lease: number,
    probing: Probing,
    { groups, defaultGroupCapacity } = noLimits,
  ): Promise<Claim[]> {
    const values = { channel, slots, lease, groupLimits: toJsonObject(groups), defaultGroupCapacity, ...probing };
    const { claims } = await this.runClaim(statements.held, values);
    return claims;
  }

  /**
   * Parks what waits in the held lanes that a scan came across, so that claims don't find it again.
   *
   * @returns how many deliveries were parked
   */
  async park(channel: string, visits: readonly Visit[]): Promise<number> {
    const heldLanes = visits.filter(({ toPark }) => toPark);
    if (heldLanes.length === 0) return 0;
    // Handlers don't park, so each group is a tenant.
    const tenants = heldLanes.map(({ group }) => group);
    const lanes = heldLanes.map(({ member }) => member);
    const values = { channel, tenants, lanes, most: moveBatchSize };
    const [row]: { parked: number }[] = await this.runWatched(statements.park, values);
    return row!.parked;
  }

  /**
   * Puts to sleep what waits behind the blocking heads that a scan came across, so that claims don't read their keys
   * again.
   */
  async putToSleep(channel: string, visits: readonly Visit[]): Promise<void> {
    const heads = visits.flatMap(({ blocking }) => blocking ?? []).slice(0, moveBatchSize);
    if (heads.length === 0) return;
    await this.runWatched(statements.sleep, { channel, heads: toArrayLiteral(heads), most: moveBatchSize });
  }

  /**
   * Lets scans find retries and scheduled deliveries that have become due.
   *
   * @returns the paths of these deliveries
   */
  async makeReady(channel: string): Promise<ScanPath[]> {
    const [row]: Record<ScanPath, boolean>[] = await this.runWatched(statements.makeReady, {
      channel,
      most: moveBatchSize,
    });
    return scanPaths.filter((path) => row![path]);
  }

  /**
   * Wakes parked deliveries of lanes that are no longer held.
   *
   * @returns how many deliveries were woken
   */
  async wakeParked(channel: string): Promise<number> {
    const values = { channel, perLane: maxUnparkedPerLane, most: moveBatchSize };
    const statement = this.statementVariant(channel) === 'own' ? statements.wake : statements.wakeAll;
    const [row]: { woken: number }[] = await this.runWatched(statement, values);
    return row!.woken;
  }

  /** Claims up to `slots` due heads of ordering keys. */
  claimHeads(request: HeadsRequest): Promise<ScanResult> {
    const { channel, slots, lease, probing, readsHeld = true, floors } = request;
    const statement = floors ? statements.headsFromFloors : statements.heads;
    return this.scan(statement, request, ({ keys }) => ({
      channel,
      slots,
      lease,
      firstKeys: JSON.stringify(pickFromPositions(keys, 'next')),
      readsHeld,
      ...probing,
    }));
  }

  /**
   * Runs a scan from the cursor's position, and advances the cursor.
   *
   * @param statementValues returns the values of the parameters that not all scans have
   */
  private async scan<Extra extends string>(
    statement: Statement<ClaimParameter | ScanParameter | keyof ScanFloors | Extra>,
    { cursor, limits = noLimits, floors, aheadLanes, reads, maxLookups = defaultMaxLookups }: ScanRequest,
    statementValues: (start: ScanStart) => ParameterValues<CallerParameter | Extra>,
  ): Promise<ScanResult> {
    const start = cursor.start();
    const commonValues = scanValues(start, limits, maxLookups);
    const values = statementValues(start);
    const ranges = floors?.ranges(scanLayout(this.statementVariant(values.channel)), start.keys);
    const chosenStatement = aheadLanes ? aheadStatement(statement, reads) : statement;
    const { claims, firstRow } = await this.runClaim<string>(chosenStatement, {
      ...values,
      ...commonValues,
      ...floors,
      ranges,
      aheadLanes,
    });
    const { report } = firstRow as ScanRow;
    cursor.advance(start, report, claims.length);
    // The successor of a released head is behind the cursor.
    if (report.released) cursor.changed();
    return { ...report, start, claims };
  }

  /**
   * Runs a statement that claims deliveries, with a new token.
   *
   * @param position the queue position of all claimed deliveries, if the statement doesn't return it
   * @returns the claims, and the first row, in which a scan says how far it came
   */
  private async runClaim<Extra extends string>(
    statement: Statement<ClaimParameter | Extra>,
    values: ParameterValues<CallerParameter | Extra>,
    position?: QueuePosition,
  ): Promise<{ claims: Claim[]; firstRow: object | undefined }> {
    // Measured before the statement is sent, so that a slow reply can't make the lease look longer than it is.
    const askedAt = performance.now();
    const token = newClaimToken();
    const rows = await this.runWatched<ClaimRow | { id: null }, string>(statement, { ...values, token });
    const claims: Claim[] = [];
    for (const row of rows) {
      if (row.id !== null) claims.push(claimOf(row, position ?? row, token, askedAt));
    }
    return { claims, firstRow: rows[0] };
  }

  /** Runs a statement without which a channel can't send, and reports an obstacle if PostgreSQL refuses it. */
  private runWatched<Row extends object, Name extends string>(
    statement: Statement<Name>,
    values: ParameterValues<Name>,
  ): Promise<Row[]> {
    if (statement.isAhead) return this.run(statement, values);
    return this.refusedClaims.watch(statement.standsFor ?? statement.name, values.channel, () =>
      this.run<Row, Name>(statement, values),
    );
  }

  /** Runs the variant of a statement that fits the channel, with the named values in the order of its parameters. */
  private run<Row extends object, Name extends string>(
    statement: Statement<Name>,
    values: ParameterValues<Name>,
  ): Promise<Row[]> {
    const variant = statement.isUniform ? 'own' : this.statementVariant(values.channel);
    const name = statementName(statement, variant);
    let text = this.variantTexts.get(name);
    if (text === undefined) {
      text = statementText(statement, this.schema, variant);
      this.variantTexts.set(name, text);
    }
    const orderedValues: unknown[] = orderValues(statement.parameters, values);
    if (variant === 'known') orderedValues.push(this.getKnownWork(values.channel));
    return this.database.query<Row>(name, text, orderedValues, repeatable);
  }

  /** Returns which variant of the claim statements a channel needs. */
  private statementVariant(channel: string): Variant {
    if (this.getKnownWork(channel)) return 'known';
    return this.isHandlerChannel(channel) ? 'handlers' : 'own';
  }

  /** Asks PostgreSQL whether the claim is still valid, so that this process may send the delivery. */
  isValid(claim: Claim): Promise<boolean> {
    return this.validityChecks.load(claim);
  }

  /**
   * Renews the lease of a claim and of the `others` in its batch, so that they last `leaseMs` from now.
   *
   * @returns false if the claim is no longer valid
   */
  async renew({ delivery, token }: Claim, leaseMs: number, others: readonly Claim[]): Promise<boolean> {
    if (others.length > 0) {
      const ids = toArrayLiteral(others.map((other) => other.delivery.id));
      const values = { ids, token: others[0]!.token, leaseMs };
      await this.database.query('deliveries_renew_batch', renewBatchSql, values);
    }
    const renewed = await this.database.query('deliveries_renew', renewSql, { id: delivery.id, token, leaseMs });
    return renewed.length > 0;
  }

  /** Stores that a suspect now has its process to itself, so that a crash counts for it. */
  markAlone({ delivery, token }: Claim): Promise<void> {
    return this.writeWithRetries(() =>
      this.database.query('deliveries_mark_alone', markAloneSql, { id: delivery.id, token }),
    );
  }

  /** Checks several claims in one statement, and returns for each whether it is still valid. */
  private async areValid(claims: readonly Claim[]): Promise<boolean[]> {
    const ids = toArrayLiteral(claims.map(({ delivery }) => delivery.id));
    const tokens = toArrayLiteral(claims.map(({ token }) => token));
    const [row] = await this.database.query<{ valid: number[] | null }>(
      'deliveries_is_valid',
      this.cachedText(areValidSql),
      [ids, tokens],
    );
    const validPositions = new Set(row!.valid);
    return claims.map((_, index) => validPositions.has(index + 1));
  }

  /**
   * Gives claims back without counting an attempt. If PostgreSQL doesn't answer, it keeps trying in the background.
   *
   * @param dueAt when each delivery is due again, in microseconds since 1970
   * @param onLateReturn called if only a try in the background has succeeded
   */
  giveBack(claims: readonly Claim[], dueAt: (claim: Claim) => number, onLateReturn?: () => void): Promise<void> {
    return this.returnClaims('deliveries_give_back', giveBackSql, claims, dueAt, onLateReturn);
  }

  /** Gives back claims whose deliveries have asked to wait until `dueAt`, and clears their last errors. */
  postpone(claims: readonly Claim[], dueAt: (claim: Claim) => number): Promise<void> {
    return this.returnClaims('deliveries_postpone', postponeSql, claims, dueAt);
  }

  /** Runs a statement that gives claims back, and undoes the crash counted for those that were taken over. */
  private async returnClaims(
    name: string,
    sql: typeof giveBackSql,
    claims: readonly Claim[],
    dueAt: (claim: Claim) => number,
    onLateReturn?: () => void,
  ): Promise<void> {
    const values = {
      ids: claims.map(({ delivery }) => delivery.id),
      tokens: claims.map(({ token }) => token),
      dueUs: claims.map(dueAt),
    };
    let tries = 0;
    await this.writeWithRetries(async () => {
      tries += 1;
      const returnedRows: { id: string; token: string }[] = await this.database.query(name, sql, values);
      // The token is compared too, because this process may have claimed a delivery again after its lease expired.
      const returned = new Set(returnedRows.map(({ id, token }) => `${id} ${token}`));
      for (const { delivery, token, attempt } of claims) {
        if (!returned.has(`${delivery.id} ${token}`)) await this.uncountCrash(delivery.id, attempt);
      }
      if (tries > 1) onLateReturn?.();
    });
  }

  /**
   * Undoes the crash that another claim counted when it took over the delivery after its lease had expired. This
   * process has not crashed, but was only slow.
   */
  uncountCrash(id: string, attempt: number): Promise<void> {
    return this.writeWithRetries(() =>
      this.database.query('deliveries_uncount_crash', this.cachedText(uncountCrashSql), [id, attempt]),
    );
  }

  /** Runs a write, and resolves after its first try. A failed write is retried in the background for a minute. */
  private async writeWithRetries(write: () => Promise<unknown>, triesLeft = maxWriteTries): Promise<void> {
    try {
      await write();
    } catch {
      /* istanbul ignore else -- the last try comes a minute after the first */
      if (triesLeft > 1) {
        void sleep(writeRetryDelayMs, undefined, { ref: false }).then(() =>
          this.writeWithRetries(write, triesLeft - 1),
        );
      }
    }
  }
}

/** Sorts claims by the time at which their deliveries became due, earliest first. */
const compareDueTimes = (a: Claim, b: Claim): number => a.wasDueAt - b.wasDueAt;

/** Serialises a map as a JSON object, for a `jsonb` parameter. */
const toJsonObject = (map: ReadonlyMap<string, unknown>): string => JSON.stringify(Object.fromEntries(map));

/** Returns an object with one field of each cursor position, by the name of the position's list. */
const pickFromPositions = (positions: ReadonlyMap<string, Position>, field: keyof Position): object =>
  Object.fromEntries(Array.from(positions, ([name, position]) => [name, position[field]]));

/** Converts the start and the limits of a scan to the values of the parameters that `scan.sql.ts` lists. */
function scanValues(start: ScanStart, limits: Limits, maxLookups: number): Record<ScanParameter, unknown> {
  return {
    firstGroup: start.group?.next ?? '',
    firstMembers: JSON.stringify(pickFromPositions(start.members, 'next')),
    rounds: JSON.stringify({
      ofGroups: start.group?.round,
      ofMembers: pickFromPositions(start.members, 'round'),
      ofKeys: pickFromPositions(start.keys, 'round'),
    }),
    maxLookups,
    groupLimits: toJsonObject(limits.groups),
    defaultGroupCapacity: limits.defaultGroupCapacity,
    memberLimits: toJsonObject(limits.members),
    defaultMemberCapacity: limits.defaultMemberCapacity,
    sameNameMemberCapacity: limits.sameNameMemberCapacity,
    freeSlots: limits.free,
    spareSlots: limits.spare,
  };
}

/** How long a {@link DueBound} is used before a claim reads all due deliveries again. */
const dueBoundTtlMs = 1_000;

/**
 * The lower bound for the due time in a worker's claims: the due time of the last row of its last full claim. Without
 * it, a backlog of 40,000 is sent 14 % more slowly during a backup.
 *
 * The bound is reset every second, and after a claim that didn't fill its slots. Rows below it are therefore found
 * within a second: those that were committed late or returned, and those whose lease expired.
 */
export class DueBound {
  /** The lowest due time that the next claim reads, in microseconds since 1970; 0 for no bound. */
  private bound = 0;
  /** When the bound last expired, by `performance.now()`. */
  private expiredAt = 0;

  /**
   * Returns the bound for the next claim, in microseconds since 1970; 0 for none.
   *
   * @param now `performance.now()`
   */
  next(now: number): number {
    if (now - this.expiredAt >= dueBoundTtlMs) {
      this.expiredAt = now;
      this.bound = 0;
    }
    return this.bound;
  }

  /** Lets the next claim find a delivery that was returned with its due time. */
  reset(): void {
    this.expiredAt = -Infinity;
  }

  /**
   * Updates the bound after a claim for `slots` deliveries.
   *
   * @param lastDueAt the latest due time of the claimed deliveries
   */
  observe(slots: number, claimedCount: number, lastDueAt: number): void {
    this.bound = claimedCount < slots ? 0 : lastDueAt;
  }
}
