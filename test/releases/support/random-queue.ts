import { createHash } from 'node:crypto';
import type { TestDatabase } from '../../support/test-database';

type Row = Record<string, unknown>;

/** The lanes of each channel. The application of `counts.hosted.ts` has only the first two channels. */
const lanesByChannel = {
  handlers: ['crm', 'ledger', 'search', 'removed'],
  parcels: ['', 'acme', 'Hooli "ü"', 'initech', 'umbrella', 'wayne'],
  'handlers.incoming': ['crm', 'ledger'],
  'email.handlers': ['receipt', 'reset'],
  'email.handlers.incoming': ['receipt'],
  letters: ['', 'acme'],
};

/** Makes the rows of a queue in which all kinds of waiting are mixed, by table. */
class RandomQueue {
  readonly tables: Record<
    'deliveries' | `delivery_${'receivers' | 'lanes' | 'pauses' | 'outages' | 'streaks'}`,
    Row[]
  > = {
    deliveries: [],
    delivery_receivers: [],
    delivery_lanes: [],
    delivery_pauses: [],
    delivery_outages: [],
    delivery_streaks: [],
  };
  private draws = 0;

  constructor(
    private readonly seed: number,
    private readonly now: Date,
  ) {
    const share = this.pick(0.2, 0.6, 1);
    for (const [channel, lanes] of Object.entries(lanesByChannel)) {
      for (const lane of lanes.filter(() => this.random() < share)) {
        this.addReceiver(channel, lane);
        for (let n = this.pick(1, 2, 4); n > 0; n--) this.addDeliveries(channel, lane, this.pick(1, 9, 10, 40));
      }
    }
    // From a thousand ordered deliveries on, retries and postponed keys are found in another way.
    if (seed % 3 === 0) this.addDeliveries('handlers', 'ledger', 1_600, 'ordered');
  }

  private digest(): Buffer {
    return createHash('md5')
      .update(`${this.seed} ${this.draws++}`)
      .digest();
  }

  private random(): number {
    return this.digest().readUInt32BE() / 2 ** 32;
  }

  private pick<const Choices extends unknown[]>(...choices: Choices): Choices[number] {
    return choices[Math.floor(this.random() * choices.length)];
  }

  /** Returns a time up to this many minutes from now. */
  private within(minutes: number): Date {
    return new Date(this.now.getTime() + this.random() * minutes * 60_000);
  }

  private addReceiver(channel: string, lane: string): void {
    const { tables } = this;
    const key = { channel, lane };
    const failure = { last_error: '503', last_failure_at: this.within(-120), last_retry_at: this.now };
    const outage = { ...failure, failing_since: this.within(-30), failures: this.pick(1, 20) };
    const state = this.pick({}, {}, failure, outage);
    tables.delivery_receivers.push({ ...key, tenant: lane, failures: 0, last_success_at: this.within(-3), ...state });
    if (state === failure) tables.delivery_outages.push({ ...key, since: this.within(-90), until: this.now });
    if (this.random() < 0.1) tables.delivery_pauses.push({ ...key, reason: 'operator', since: this.within(-60) });
    if (lane === '' || this.random() > 0.35) return;
    const times = { held_since: this.within(-1), held_until: this.within(this.pick(-1, 1, 30)), turn_at: this.now };
    const reason = this.pick('postponed', 'retry_after');
    tables.delivery_lanes.push({ ...key, ...times, tenant: lane, reason, look_at: this.within(this.pick(-3, 3)) });
  }

  private addDeliveries(
    channel: string,
    name: string,
    count: number,
    place = this.pick('unordered', 'unordered', 'parked', 'ordered', 'ordered', 'latestOnly'),
  ): void {
    const isHandler = channel.includes('handlers');
    // Up to 1.3.0, emails had no lane.
    const lane = channel === 'email.handlers' && this.seed % 2 === 0 ? this.pick(name, '') : name;
    const maxAgeMinutes = this.pick(0.4, 5, 25, 90);
    const troubleShare = this.pick(0, 0.2, 0.7);
    for (let n = 0; n < count; n++) {
      const id = this.digest().toString('hex');
      const at = this.within(-maxAgeMinutes);
      const key = `${place === 'latestOnly' ? 'latest only:' : ''}${name}/${Math.floor((this.random() * count) / 3)}`;
      const hasKey = place === 'ordered' || place === 'latestOnly';
      const state: Row = { status: 'pending', ...(this.random() < troubleShare && this.unusualState(hasKey)) };
      const isPending = state.status === 'pending';
      this.tables.deliveries.push({
        id,
        event_id: id,
        channel,
        lane,
        tenant: channel.endsWith('handlers') && lane ? this.pick(lane, `${lane} acme`) : lane,
        destination: isHandler ? `${name} (${this.pick('order_paid', 'order_paid', 'order_sent')})` : 'depot',
        payload: {},
        created_at: at,
        waiting_since: at,
        due_at: at,
        deadline: this.pick(null, null, this.within(600)),
        attempts: 0,
        blocks_key: false,
        parked: place === 'parked' && lane !== '' && isPending && !state.claim_token,
        ...(hasKey && { ordering_key: key, ordinal: this.draws }),
        ...state,
      });
      if (place !== 'latestOnly' || !isHandler || !isPending || this.random() > 0.05) continue;
      const streak = { since: this.within(-90), failures: 5, has_given_up: false, error: '503' };
      this.tables.delivery_streaks.push({ delivery_id: id, channel, ...streak });
    }
  }

  /** Returns the columns of a delivery that is not simply due. */
  private unusualState(hasKey: boolean): Row {
    const later = this.within(60);
    const retry = { attempts: this.pick(1, 4), last_error: '503' };
    const states = {
      dueRetry: retry,
      laterRetry: { ...retry, due_at: later },
      postponed: { due_at: later },
      scheduled: { due_at: later, waiting_since: later },
      startedEarly: { waiting_since: later },
      running: { attempts: 1, claim_token: this.digest().toString('hex'), lease_expires_at: later },
      failed: { ...retry, status: 'failed', settled_at: this.within(-1) },
      cancelled: { status: 'cancelled', settled_at: this.within(-1), blocks_key: hasKey },
      succeeded: { status: 'succeeded', settled_at: this.within(-1) },
    };
    return this.pick(...Object.values(states));
  }
}

/** Replaces the deliveries, receivers, holds and pauses of a database with the random ones of a seed. */
export async function fillRandomQueue(database: TestDatabase, seed: number, now: Date): Promise<void> {
  for (const [name, rows] of Object.entries(new RandomQueue(seed, now).tables)) {
    const table = `deliveries.${name}`;
    await database.query(`DELETE FROM ${table}`);
    if (rows.length === 0) continue;
    const columns = [...new Set(rows.flatMap(Object.keys))].join();
    const insert = `INSERT INTO ${table} (${columns}) SELECT ${columns} FROM json_populate_recordset(NULL::${table}, $1)`;
    await database.query(insert, [JSON.stringify(rows)]);
    await database.query(`ANALYZE ${table}`);
  }
}
