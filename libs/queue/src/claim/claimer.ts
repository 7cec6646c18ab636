import { setTimeout as sleep } from 'node:timers/promises';
import { readWithClaim, tuning } from '../channel/tuning';
import type { Channel } from '../channel/channel-registry';
import { BatchLoader } from '../database/batch-loader';
import { textsFor } from '../database/texts-for';
import type { WorkerDatabase } from '../database/worker-database';
import { newClaimToken } from '../delivery/claim-token';
import {
  arrayOf,
  type Claim,
  claimOf,
  type ClaimPath,
  claimPaths,
  type ClaimRow,
  type QueuePosition,
  type ScanPath,
  scanPaths,
} from '../delivery/row';
import type { Probing } from '../pause/lane-holds';
import { areValidSql, giveBackSql, postponeSql, renewSql, uncountCrashSql, waitingSql } from './claim.sql';
import { CopyCheck, RefusedClaims } from './copy-check';
import type { Place } from './floor-ranges';
import type { Measured, ScanFloors } from './floors';
import { type Limits, noLimits, type QuickLimits } from './limits';
import type { ScanCursor, ScanReport, ScanStart, Turn, Visit } from './scan-cursor';
import {
  type ClaimParameter,
  layoutOf,
  nameOf,
  recordedStatement,
  type ScanParameter,
  type Statement,
  statements,
  textOf,
  type Variant,
} from './statements';
import type { Position } from './round-robin-positions';

/** Result of a scan of the lanes or the ordering keys. */
export interface Scanned extends ScanReport, Turn {
  readonly claims: Claim[];
  /** {@link Claimer.makeReady} has something to do. */
  readonly becameDue: boolean;
  /** Lanes only: the probe of a held lane may be due. */
  readonly probesDue?: boolean;
  /** Lanes only: {@link Claimer.claimHeld} may find a delivery that is about to expire. */
  readonly anyHeld?: boolean;
  /** Lanes only: {@link Claimer.wakeParked} has something to do. */
  readonly holdsOver?: boolean;
  /** Keys only: it released a cancelled head, or replaced deliveries. */
  readonly released?: boolean;
}

/** Result of a claim of deliveries that were just recorded. */
export interface RecordedClaims {
  readonly claims: Claim[];
  /** Due deliveries remain, because the slots were full. */
  readonly hasMore: boolean;
  /** The statement claimed none, because other claims were first. */
  readonly wasLate: boolean;
}

/** The first row of a scan, whose SQL names a group `tenant` and a member `lane`. */
type ScanRow = {
  readonly report: Omit<Scanned, 'claims' | 'start' | 'visits'> & {
    readonly visits: readonly (Omit<Visit, 'group' | 'member'> & { readonly tenant: string; readonly lane: string })[];
  };
};

const reportOf = ({ report }: ScanRow): Omit<Scanned, 'claims' | 'start'> => ({
  ...report,
  visits: report.visits.map((visit) => Object.assign(visit, { group: visit.tenant, member: visit.lane })),
});

type Polled = Record<ClaimPath | 'copied' | 'paused', boolean>;

/** Maximum number of keys or lanes per scan. The next claim continues where the scan stopped. */
const maxLookups = 1_000;
/** Maximum number of deliveries to park, wake or make ready per statement, which takes 25 µs each. */
const moveAtOnce = 1_000;
/** How many deliveries of a lane to have unparked after a hold, so that the next hold moves no more than these. */
const unparkedAtOnce = 200;

/** What a lost reply has claimed waits for its lease, whether or not the statement runs again. */
const twice = { mayRepeat: true };

type Values<Parameter extends string> = Readonly<Record<NoInfer<Parameter>, unknown>> & { readonly channel: string };
/** What the caller of a claim gives, besides the parameters that only its statement has. */
type Asked = Exclude<ClaimParameter, 'token'>;

/** Claims deliveries for this process, and returns claims that it won't send. */
export class Claimer {
  private readonly text: ReturnType<typeof textsFor>;
  private readonly valid = new BatchLoader((claims: readonly Claim[]) => this.areValid(claims));
  private readonly polls = new BatchLoader((channels: readonly string[]) =>
    this.database.query<Polled>('deliveries_waiting', this.text(waitingSql), [channels], twice),
  );
  /** The texts that depend on the channel, by their names. */
  private readonly variants = new Map<string, string>();
  private readonly refused: RefusedClaims;
  /** When the last poll of each channel found no pause of a whole channel, by `performance.now()`. */
  readonly unpausedAt = new Map<string, number>();
  /** Must run before the first claim. */
  readonly copyCheck: CopyCheck;

  constructor(
    private readonly database: WorkerDatabase,
    private readonly schema: string,
    startPaused = false,
    private readonly knownWorkOf: (channel: string) => string | undefined = () => undefined,
    private readonly isOfHandlers: (channel: string) => boolean = () => false,
  ) {
    this.text = textsFor(schema);
    this.refused = new RefusedClaims(database.obstacles);
    this.copyCheck = new CopyCheck(database, this.refused, schema, startPaused);
  }

  /**
   * The paths on which a claim might find something. A listed path may turn out to have nothing due, but no path with
   * due deliveries is missing. Channels that ask at the same time share a statement.
   */
  async waiting(channel: string): Promise<ClaimPath[]> {
    const askedAt = performance.now();
    const [row] = await this.refused.watch('deliveries_waiting', channel, async () => [await this.polls.load(channel)]);
    this.unpausedAt.set(channel, row.paused ? -Infinity : askedAt);
    await this.copyCheck.observe(row.copied);
    return claimPaths.filter((path) => row[path]);
  }

  /**
   * Claims up to `slots` due deliveries without an ordering key or a lane, longest due first.
   *
   * @param lease in ms
   * @param dueFrom lower bound of the due time, in microseconds since 1970; 0 for none
   */
  async claim(channel: string, slots: number, lease: number, dueFrom: number): Promise<Claim[]> {
    const place = { channel, ordering_key: null, lane: '', tenant: '' };
    const { claims } = await this.take(statements.plain, { channel, slots, lease, dueFrom }, place);
    return claims.toSorted((a, b) => a.wasDueAt - b.wasDueAt);
  }

  /**
   * Claims the deliveries of events that have just been committed, longest due first. It reports no refusal, since a
   * scan follows an error.
   *
   * @param closed lanes that get nothing
   */
  async claimRecorded(
    { name: channel, lease, instance }: Channel,
    path: ClaimPath,
    events: readonly string[],
    { slots, groups, anyGroup }: QuickLimits,
    closed: readonly string[],
  ): Promise<RecordedClaims> {
    const [askedAt, token] = [performance.now(), newClaimToken()];
    type Row = (ClaimRow | { id: null }) & { extra?: unknown; found: number; has_left: boolean | null };
    const rows: Row[] = await this.run(recordedStatement(path, instance[tuning]?.reads), {
      channel,
      slots,
      lease,
      token,
      events: arrayOf(events),
      closedLanes: closed,
      groupLimits: jsonOf(groups),
      anyGroup,
    });
    const claims: Claim[] = [];
    for (const row of rows) {
      if (row.id === null) continue;
      const claim = claimOf(row, row, token, askedAt);
      if (row.extra) readWithClaim.set(claim.delivery, row.extra);
      claims.push(claim);
    }
    const { found, has_left } = rows[0]!;
    return {
      claims: claims.toSorted((a, b) => a.wasDueAt - b.wasDueAt),
      hasMore: has_left === true || (claims.length === slots && found > slots),
      wasLate: claims.length === 0 && found > 0,
    };
  }

  /**
   * Claims up to `slots` due deliveries lane by lane.
   *
   * @param cursor position of the scan; this call advances it
   */
  claimLanes(
    channel: string,
    slots: number,
    lease: number,
    cursor: ScanCursor,
    limits = noLimits,
    floors?: ScanFloors,
  ): Promise<Scanned> {
    const statement = floors ? statements.lanesFromFloors : statements.lanes;
    return this.scan<never>(statement, cursor, limits, floors, () => ({ channel, slots, lease }));
  }

  async measureFloors(channel: string, busy: readonly Place[]): Promise<Measured> {
    const [tenants, lanes] = [busy.map(({ tenant }) => tenant), busy.map(({ lane }) => lane)];
    const [row]: Measured[] = await this.run(statements.floors, { channel, tenants, lanes });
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
    { groups, anyGroup } = noLimits,
  ): Promise<Claim[]> {
    const values = { channel, slots, lease, groupLimits: jsonOf(groups), anyGroup, ...probing };
    const { claims } = await this.take(statements.held, values);
    return claims;
  }

  /**
   * Parks what waits in the held lanes that a scan came across, so that claims don't find it again.
   *
   * @returns the number of deliveries
   */
  async park(channel: string, visits: readonly Visit[]): Promise<number> {
    const held = visits.filter(({ toPark }) => toPark);
    if (held.length === 0) return 0;
    // Handlers don't park, so each group is a tenant.
    const [tenants, lanes] = [held.map(({ group }) => group), held.map(({ member }) => member)];
    const [row]: { parked: number }[] = await this.ask(statements.park, { channel, tenants, lanes, most: moveAtOnce });
    return row!.parked;
  }

  /**
   * Puts to sleep what waits behind the blocking heads that a scan came across, so that claims don't read their keys
   * again.
   */
  async putToSleep(channel: string, visits: readonly Visit[]): Promise<void> {
    const heads = visits.flatMap(({ blocking }) => blocking ?? []).slice(0, moveAtOnce);
    if (heads.length > 0) await this.ask(statements.sleep, { channel, heads: arrayOf(heads), most: moveAtOnce });
  }

  /**
   * Lets scans find retries and scheduled deliveries that have become due.
   *
   * @returns the paths of these deliveries
   */
  async makeReady(channel: string): Promise<ScanPath[]> {
    const [row]: Record<ScanPath, boolean>[] = await this.ask(statements.makeReady, { channel, most: moveAtOnce });
    return scanPaths.filter((path) => row![path]);
  }

  /**
   * Wakes parked deliveries of lanes that are no longer held.
   *
   * @returns their number
   */
  async wakeParked(channel: string): Promise<number> {
    const values = { channel, perLane: unparkedAtOnce, most: moveAtOnce };
    const statement = this.variantOf(channel) === 'own' ? statements.wake : statements.wakeAll;
    const [row]: { woken: number }[] = await this.ask(statement, values);
    return row!.woken;
  }

  /**
   * Claims up to `slots` due heads of ordering keys.
   *
   * @param cursor position of the scan; this call advances it
   * @param readsHeld whether to look for heads that would expire in held lanes
   */
  claimHeads(
    channel: string,
    slots: number,
    lease: number,
    cursor: ScanCursor,
    probing: Probing,
    limits = noLimits,
    readsHeld = true,
    floors?: ScanFloors,
  ): Promise<Scanned> {
    return this.scan(floors ? statements.headsFromFloors : statements.heads, cursor, limits, floors, ({ keys }) => ({
      channel,
      slots,
      lease,
      firstKeys: JSON.stringify(eachOf(keys, 'next')),
      readsHeld,
      ...probing,
    }));
  }

  /** Runs a statement with `scanSql`. */
  private async scan<Own extends string>(
    statement: Statement<ClaimParameter | ScanParameter | keyof ScanFloors | Own>,
    cursor: ScanCursor,
    { members, groups, free, spare, anyGroup, anyMember, ownMember }: Limits,
    floors: ScanFloors | undefined,
    values: (start: ScanStart) => Values<Asked | Own>,
  ): Promise<Scanned> {
    const start = cursor.start();
    const ofScan: Record<ScanParameter, unknown> = {
      firstGroup: start.group?.next ?? '',
      maxLookups,
      memberLimits: jsonOf(members),
      groupLimits: jsonOf(groups),
      firstMembers: JSON.stringify(eachOf(start.members, 'next')),
      limits: arrayOf([free, spare, anyGroup, anyMember, ownMember]),
      rounds: JSON.stringify({
        groups: { '': start.group?.round },
        members: eachOf(start.members, 'round'),
        keys: eachOf(start.keys, 'round'),
      }),
    };
    const own = values(start);
    const ranges = floors?.ranges(layoutOf(this.variantOf(own.channel)), start.keys);
    const { claims, scan } = await this.take<string>(statement, { ...own, ...ofScan, ...floors, ranges });
    const report = reportOf(scan as ScanRow);
    cursor.advance(start, report, claims.length);
    // The successor of a released head is behind the cursor.
    if (report.released) cursor.changed();
    return { ...report, start, claims };
  }

  /**
   * Runs a statement that claims deliveries.
   *
   * @param place of all deliveries, if the statement doesn't return it
   * @returns `scan`: the first row, in which some statements also say how far they scanned
   */
  private async take<Own extends string>(
    statement: Statement<ClaimParameter | Own>,
    values: Values<Asked | Own>,
    place?: QueuePosition,
  ): Promise<{ claims: Claim[]; scan: object | undefined }> {
    // Measured before the statement is sent, so that a slow reply can't make the lease look longer than it is.
    const askedAt = performance.now();
    const token = newClaimToken();
    const rows = await this.ask<ClaimRow | { id: null }, string>(statement, { ...values, token });
    const claims: Claim[] = [];
    for (const row of rows) if (row.id !== null) claims.push(claimOf(row, place ?? row, token, askedAt));
    return { claims, scan: rows[0] };
  }

  /** Runs a statement without which a channel can't send, and reports it if PostgreSQL refuses it. */
  private ask<Row extends object, Name extends string>(
    statement: Statement<Name>,
    values: Values<Name>,
  ): Promise<Row[]> {
    return this.refused.watch(statement.standsFor ?? statement.name, values.channel, () =>
      this.run<Row, Name>(statement, values),
    );
  }

  private run<Row extends object, Name extends string>(
    statement: Statement<Name>,
    values: Values<Name>,
  ): Promise<Row[]> {
    const variant = statement.isUniform ? 'own' : this.variantOf(values.channel);
    const name = nameOf(statement, variant);
    if (!this.variants.has(name)) this.variants.set(name, textOf(statement, this.schema, variant));
    const list = statement.parameters.map((parameter): unknown => values[parameter]);
    if (variant === 'known') list.push(this.knownWorkOf(values.channel));
    return this.database.query<Row>(name, this.variants.get(name)!, list, twice);
  }

  private variantOf(channel: string): Variant {
    if (this.knownWorkOf(channel)) return 'known';
    return this.isOfHandlers(channel) ? 'handlers' : 'own';
  }

  /** Whether the claim is still valid, so that this process may send the delivery. */
  isValid(claim: Claim): Promise<boolean> {
    return this.valid.load(claim);
  }

  /** @returns false if the claim is no longer valid */
  async renew({ delivery, token }: Claim, lease: number): Promise<boolean> {
    return (await this.database.query('deliveries_renew', this.text(renewSql), [delivery.id, token, lease])).length > 0;
  }

  private async areValid(claims: readonly Claim[]): Promise<boolean[]> {
    const values = [claims.map(({ delivery }) => delivery.id), claims.map(({ token }) => token)].map(arrayOf);
    const [row] = await this.database.query<{ valid: number[] | null }>(
      'deliveries_is_valid',
      this.text(areValidSql),
      values,
    );
    const valid = new Set(row!.valid);
    return claims.map((_, index) => valid.has(index + 1));
  }

  /**
   * Returns claims without counting an attempt. If PostgreSQL doesn't answer, it keeps trying in the background.
   *
   * @param dueAt when each delivery is due again, in microseconds since 1970
   */
  giveBack(claims: readonly Claim[], dueAt: (claim: Claim) => number): Promise<void> {
    return this.release('deliveries_give_back', this.text(giveBackSql), claims, dueAt);
  }

  /** Like {@link giveBack}, and clears the last error. */
  postpone(claim: Claim, dueAt: number): Promise<void> {
    return this.release('deliveries_postpone', this.text(postponeSql), [claim], () => dueAt);
  }

  private async release(
    name: string,
    text: string,
    claims: readonly Claim[],
    dueAt: (claim: Claim) => number,
  ): Promise<void> {
    const values = [claims.map(({ delivery }) => delivery.id), claims.map(({ token }) => token), claims.map(dueAt)];
    await this.persist(async () => {
      const given = await this.database.query<{ id: string; token: string }>(name, text, values);
      // By id and token, because this process may have claimed a delivery again after its first lease expired.
      const valid = new Set(given.map(({ id, token }) => `${id} ${token}`));
      for (const { delivery, token, attempt } of claims) {
        if (!valid.has(`${delivery.id} ${token}`)) await this.uncountCrash(delivery.id, attempt);
      }
    });
  }

  /**
   * Another claim took over the delivery, and counted a crash if the lease had expired. This process has not crashed,
   * so undo that.
   */
  uncountCrash(id: string, attempt: number): Promise<void> {
    return this.persist(() =>
      this.database.query('deliveries_uncount_crash', this.text(uncountCrashSql), [id, attempt]),
    );
  }

  /** Resolves after the first try. Further tries follow in the background for a minute. */
  private async persist(work: () => Promise<unknown>, tries = 20): Promise<void> {
    try {
      await work();
    } catch {
      /* istanbul ignore else -- the last try comes a minute after the first */
      if (tries > 1) void sleep(3_000, undefined, { ref: false }).then(() => this.persist(work, tries - 1));
    }
  }
}

const jsonOf = (map: ReadonlyMap<string, unknown>): string => JSON.stringify(Object.fromEntries(map));

const eachOf = (positions: ReadonlyMap<string, Position>, field: keyof Position): object =>
  Object.fromEntries(Array.from(positions, ([name, position]) => [name, position[field]]));

/** How long a bound is used before a claim scans everything again, in ms. */
const lifetime = 1_000;

/**
 * Lower bound for the due time in a worker's claims: the due time of the last row of its last full claim. Without it, a
 * backlog of 40,000 is sent 14 % more slowly during a backup.
 *
 * It is reset every second, and after a claim that didn't fill its slots. Rows below it are therefore found within a
 * second: those that were committed late or returned, and those whose lease expired.
 */
export class DueBound {
  private bound = 0;
  private since = 0;

  /**
   * The bound for the next claim, in microseconds since 1970; 0 for none.
   *
   * @param now `performance.now()`
   */
  next(now: number): number {
    if (now - this.since >= lifetime) {
      this.since = now;
      this.bound = 0;
    }
    return this.bound;
  }

  /** Lets the next claim find a delivery that was returned with its due time. */
  reset(): void {
    this.since = -Infinity;
  }

  /**
   * Updates the bound after a claim for `slots` deliveries.
   *
   * @param last latest due time of the claimed ones
   */
  observe(slots: number, claimed: number, last: number): void {
    this.bound = claimed < slots ? 0 : last;
  }
}
