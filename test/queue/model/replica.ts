import type { Client } from 'pg';
import { Claimer } from '../../../libs/queue/src/workers/claim/claimer';
import { ScanCursor } from '../../../libs/queue/src/workers/claim/scan-cursor';
import type { WorkerDatabase } from '../../../libs/queue/src/database/connections/worker-database';
import type { Claim } from '../../../libs/queue/src/core/delivery/row';
import type { Outcome } from '../../../libs/queue/src/core/delivery/outcome';
import type { Channel } from '../../../libs/queue/src/channels/registry/channel-registry';
import { Call } from '../../../libs/queue/src/workers/send/call';
import { send } from '../../../libs/queue/src/workers/send/send';
import type { Sent } from '../../../libs/queue/src/workers/send/call-channel';
import { Shutdown } from '../../../libs/queue/src/workers/send/shutdown';
import type { SettleRow } from '../../../libs/queue/src/workers/settle/settle-query';
import { Settler } from '../../../libs/queue/src/workers/settle/settler';
import { gate, type Gate } from '../../support/until';
import { type Sql, type SqlValues, toQuery } from '../../../libs/queue/src/database/connections/named-sql';
import { type Accident, channelNames } from './commands';

const schema = '"deliveries"';
const never = new Promise<never>(() => {});

/** A delivery claimed by a replica. */
export interface InHand {
  readonly n: number;
  readonly claim: Claim;
  /** The model's value at the time of the claim. */
  readonly tooOld: boolean;
}

/** A delivery that is being sent, or that ends without a send. */
export interface InFlight extends InHand {
  readonly answer: (outcome: Outcome | 'thrown') => void;
  readonly sent: Promise<Sent['outcome']>;
}

/** The connection between a replica and PostgreSQL, where a history can let one settle have an accident. */
class Line {
  private accident: Accident = 'none';
  private happened: Gate = gate();
  dead = false;
  /** Ids and tokens of claims whose rows were locked when they were queried. */
  private readonly locked = new Set<string>();

  constructor(
    private readonly database: WorkerDatabase,
    private readonly another: Client,
    /** Resolves when no row is locked; until then a retry would get the same answer. */
    private readonly unlocked: () => Promise<void>,
  ) {}

  /**
   * Lets the next settle have an accident.
   *
   * @returns Resolves when it has happened
   */
  letHappen(accident: Accident): Promise<void> {
    this.accident = accident;
    this.happened = gate();
    return this.happened.passed;
  }

  async query<Row extends object>(name: string, sql: Sql<string>, given: SqlValues<string>): Promise<Row[]> {
    const { text, values } = toQuery(schema, sql, given);
    if (this.dead) return never;
    if (!name.startsWith('deliveries_settle')) return this.database.query<Row>(name, text, values);
    const [ids, tokens] = (values.slice(0, 2) as string[]).map((list) => list.slice(1, -1).split(','));
    const claims = ids!.map((id, index) => `${id} ${tokens![index]}`);
    if (claims.some((claim) => this.locked.has(claim))) {
      await this.unlocked();
      if (this.dead) return never;
    }
    const { accident } = this;
    this.accident = 'none';
    if (accident === 'killed before the commit') {
      this.dead = true;
      await this.another.query('BEGIN');
      await this.another.query(text, values);
      await this.another.query('ROLLBACK');
    } else if (accident !== 'the request is lost') {
      if (accident === 'killed after the commit') this.dead = true;
      const rows = await this.database.query<Row>(name, text, values);
      for (const row of rows as unknown as SettleRow[]) {
        if (row.answer === 'locked') this.locked.add(claims[row.after - 1]!);
      }
      if (accident === 'none') return rows;
    }
    this.happened.open();
    if (this.dead) return never;
    throw Object.assign(new Error('the line broke'), { code: 'ECONNRESET' });
  }
}

/** The parts of a worker with their own connections. The history replaces its slots and timers. */
export class Replica {
  readonly inHand: InHand[] = [];
  readonly inFlight: InFlight[] = [];
  readonly cursors: Record<string, ScanCursor> = Object.fromEntries(
    channelNames.map((name) => [name, new ScanCursor()]),
  );
  readonly line: Line;
  readonly claimer: Claimer;
  readonly settler: Settler;
  private readonly shutdown = new Shutdown();

  constructor(...line: ConstructorParameters<typeof Line>) {
    this.line = new Line(...line);
    const database = this.line as unknown as WorkerDatabase;
    this.claimer = new Claimer(database, schema);
    this.settler = new Settler(database, schema);
  }

  /** Calls the channel's `send`, which returns or throws at a given step of the history. */
  send(inHand: InHand): InFlight {
    const answered = gate();
    let answer: Outcome | 'thrown' = 'thrown';
    const handler = {
      deliveries: () => [],
      send: async () => {
        await answered.passed;
        if (answer === 'thrown') throw new TypeError('a mistake in the channel');
        return answer;
      },
    };
    const channel = { instance: handler, lease: 600_000, sendTimeout: 60_000 } as unknown as Channel;
    const call = new Call(channel, inHand.claim, undefined, { claimer: this.claimer });
    const sent = send(call, 60_000, this.shutdown).then(({ outcome }) => outcome);
    const inFlight: InFlight = {
      ...inHand,
      sent,
      answer: (outcome) => {
        answer = outcome;
        answered.open();
      },
    };
    this.inFlight.push(inFlight);
    return inFlight;
  }

  /** Adds a delivery that must not be sent, with its outcome. */
  refuse(inHand: InHand, outcome: Outcome): void {
    this.inFlight.push({ ...inHand, answer: () => undefined, sent: Promise.resolve(outcome) });
  }

  /** The shutdown grace period has ended. */
  abortSends(): void {
    this.shutdown.abort();
  }

  /** From now on, nothing from this replica reaches PostgreSQL. */
  die(): void {
    this.line.dead = true;
    for (const { answer } of this.inFlight) answer('thrown');
  }
}
