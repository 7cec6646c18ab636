import { setTimeout as sleep } from 'node:timers/promises';
import { BatchLoader } from '../database/batch-loader';
import { type Outcome, postponed } from '../delivery/outcome';
import type { SlotWaits } from '../delivery/row';

/** The part of the limit that is used. The rest absorbs differences in the time that requests take to arrive. */
export const usedRate = 0.96;
/** How long a send waits for its turn at most, in ms. It occupies a slot meanwhile. */
const longestWait = 500;
/**
 * The same for a request that has missed its turn. It has a connection by then, so it outbids those that have not
 * begun.
 */
const longestSecondWait = 2_000;
const mostSecondTurns = 3;
/** In ms: how long before its turn a postponed delivery is due, and a request is prepared, since both take time. */
const lead = 200;
/** In ms. Below the time from which a held lane's deliveries are parked, so that they keep their order. */
const longestDelay = 4_000;

/**
 * Reserves turns. `next_at` is the first free one, and unused turns are not saved up. The commit doesn't wait for the
 * disk: a crash loses half a second of turns at most. A key without a row gets one, but no answer.
 *
 * $1 keys · $2 time between two turns in ms · $3 number of turns wanted · $4 how far ahead they may be, in ms
 */
export const reserveSql = (table: string): string => `
WITH locked AS MATERIALIZED (
  SELECT p.id, p.next_at FROM ${table} p
   WHERE p.id = ANY ($1::text[]) AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'
   ORDER BY p.id
     FOR UPDATE
), free AS MATERIALIZED (
  SELECT id, next_at, clock_timestamp() AS now FROM locked
), reserved AS MATERIALIZED (
  SELECT free.id, greatest(free.next_at, free.now) AS first, w.gap, ahead, free.now,
         least(w.count, greatest(0, floor(($4::float8 - ahead) / w.gap) + 1))::integer AS turns
    FROM free JOIN unnest($1::text[], $2::float8[], $3::integer[]) AS w (id, gap, count) ON w.id = free.id
   CROSS JOIN greatest(0, date_part('epoch', free.next_at - free.now) * 1000) AS ahead
), moved AS (
  UPDATE ${table} p SET next_at = r.first + r.turns * r.gap * interval '1 ms' FROM reserved r WHERE p.id = r.id AND r.turns > 0
), added AS (
  INSERT INTO ${table} (id, next_at)
  SELECT id, clock_timestamp() FROM unnest($1::text[]) AS id WHERE id NOT IN (SELECT id FROM locked) ORDER BY id
  ON CONFLICT DO NOTHING
)
SELECT id, date_part('epoch', now) * 1000 AS now, ahead, turns FROM reserved`;

interface Wish {
  readonly key: string;
  /** Time between two turns, in ms. */
  readonly gap: number;
}

interface Turn {
  /** By the pacer's clock. If it is not reserved, the first one that is free. */
  readonly at: number;
  readonly isReserved: boolean;
}

interface ReservedRow {
  readonly id: string;
  /** By the database's clock, in ms since 1970. */
  readonly now: number;
  /** Time until the first turn, in ms. */
  readonly ahead: number;
  readonly turns: number;
}

/** In ms. */
export const systemClock = { now: (): number => performance.now(), sleep: (ms: number): Promise<void> => sleep(ms) };

/** Spaces the sends of all processes evenly: at most the limit plus one begin in any second. */
export class Pacer {
  private readonly turns = new BatchLoader((wishes: readonly Wish[]) => this.reserve(wishes, longestWait));
  private readonly secondTurns = new BatchLoader((wishes: readonly Wish[]) => this.reserve(wishes, longestSecondWait));
  private readonly text: string;
  /**
   * The time of `clock` minus the database's clock. The clocks count as equal until a reply proves otherwise: a late
   * reply must not move turns onto those of others.
   */
  private offset: number;

  constructor(
    private readonly seam: {
      readonly schema: string;
      queryForSend<Row extends object>(name: string, text: string, values: unknown[]): Promise<Row[]>;
    },
    private readonly clock = systemClock,
  ) {
    this.offset = clock.now() - Date.now();
    this.text = reserveSql(`${seam.schema}.webhook_paces`);
  }

  /**
   * Call it in a channel's `send`, just before the request. The delivery should have a lane, which is held until its
   * next turn.
   *
   * @param key what is limited, such as the id of an endpoint
   * @returns undefined when the turn has come; otherwise the outcome to return instead of sending
   */
  async wait(key: string, perSecond: number): Promise<Outcome | undefined> {
    const wish = wishOf(key, perSecond);
    const turn = await this.firstTurn(wish);
    if (!turn.isReserved) return later(turn.at - this.clock.now() - lead);
    return (await this.isInTime(turn, wish)) ? undefined : later(0);
  }

  /**
   * Like {@link wait}, for a request that takes time to prepare and connect. It resolves shortly before the turn.
   *
   * @param slot of the attempt, if the limit is that of its lane. Its worker then claims only the deliveries whose
   *   turns come soon
   * @returns the outcome to return instead of sending, or a function to await just before the first byte is written.
   *   That waits for the turn, or for another one if it has passed, and never rejects
   */
  async approach(key: string, perSecond: number, slot?: SlotWaits): Promise<Outcome | (() => Promise<void>)> {
    slot?.paces(perSecond);
    const wish = wishOf(key, perSecond);
    let turn = await this.firstTurn(wish);
    if (!turn.isReserved) return later(turn.at - this.clock.now() - lead);
    await this.sleepUntil(turn.at - lead);
    // The next turn may be too far ahead to be reserved yet.
    slot?.gotTurn(wish.gap + lead > longestWait ? wish.gap - lead / 2 : 0);
    return async () => {
      for (let missed = 0; !(await this.isInTime(turn, wish)) && missed < mostSecondTurns; missed += 1) {
        const next = await this.secondTurns.load(wish).catch(() => undefined);
        if (!next?.isReserved) return;
        turn = next;
      }
    };
  }

  private async sleepUntil(time: number): Promise<void> {
    const ms = time - this.clock.now();
    if (ms > 0) await this.clock.sleep(ms);
  }

  /** Waits for a turn. A process that has stalled has missed it, and would send several at once. */
  private async isInTime({ at }: Turn, { gap }: Wish): Promise<boolean> {
    await this.sleepUntil(at);
    return this.clock.now() - at <= 20 + gap / 2;
  }

  private async firstTurn(wish: Wish): Promise<Turn> {
    return (await this.turns.load(wish)) ?? this.firstTurn(wish);
  }

  private async reserve(wishes: readonly Wish[], ahead: number): Promise<(Turn | undefined)[]> {
    const wanted = new Map<string, { readonly gap: number; count: number }>();
    const places = wishes.map(({ key, gap }) => {
      if (!wanted.has(key)) wanted.set(key, { gap, count: 0 });
      return wanted.get(key)!.count++;
    });
    const all = [...wanted.values()];
    const values = [[...wanted.keys()], all.map(({ gap }) => gap), all.map(({ count }) => count), ahead];
    const askedAt = this.clock.now();
    const rows = await this.seam.queryForSend<ReservedRow>('deliveries_pace', this.text, values);
    const repliedAt = this.clock.now();
    // The database read its clock between the two. The bounds follow a clock that drifts or is set.
    for (const { now } of rows) this.offset = Math.max(askedAt - now, Math.min(this.offset, repliedAt - now));
    const byKey = new Map(rows.map((row) => [row.id, row]));
    return wishes.map(({ key }, index) => {
      const [row, place] = [byKey.get(key), places[index]!];
      if (!row) return undefined;
      const at = row.now + this.offset + row.ahead + Math.min(place, row.turns) * wanted.get(key)!.gap;
      return { at, isReserved: place < row.turns };
    });
  }
}

const wishOf = (key: string, perSecond: number): Wish => ({ key, gap: 1_000 / (perSecond * usedRate) });

const later = (ms: number): Outcome =>
  postponed(Math.ceil(Math.min(longestDelay, Math.max(0, ms))), { keepPlace: true });
