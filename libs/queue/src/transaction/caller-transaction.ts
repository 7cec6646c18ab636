import { Injectable } from '@nestjs/common';
import type { PoolClient } from 'pg';
import { withTimeout } from '../../../utils/src';
import type { OpenTransaction, TransactionHandle } from '../clients/adapter';
import type { FollowedCall } from '../clients/application-pool';
import { saysEnded } from '../clients/errors';
import { TransactionRequiredError } from '../errors';
import { Queue } from '../queue';
import type { GuardedFunction } from '../database/guarded-function';
import { enterColumn, type GuardedStatement, homeSql, readEntered } from '../database/guarded-statement';
import { hostConnection, namedQuery, prepared, type PreparedStatement } from '../database/host-connection';
import { beforeCommitMethod } from './commit-method';
import { asOwnCall } from './late-work';
import { MaybeFloating } from './maybe-floating';
import { adviceFor, connectionBehind, openTransaction } from '../clients/registry';
import { OwnDatabase } from '../database/own-database';
import { refuseResult, rowsInJson, textColumns } from '../clients/reshaped-results';
import { Scope } from './scope';
import { newToken, spendToken, takeSpentToken } from './tokens';
import { ownTypes } from '../database/type-parsers';

/** The transaction that is passed to `record`, `purge` and similar methods. */
export type Transaction = TransactionHandle | CallerTransaction;

/**
 * The caller's transaction during one call. Its statements run in the transaction and savepoint that were open when the
 * call began, or not at all.
 *
 * @internal
 */
export abstract class CallerTransaction {
  /** What channels get: the caller's own handle. With TypeORM it is the `EntityManager`. */
  abstract readonly handle: TransactionHandle;
  /** The same object for all calls in this transaction. With TypeORM it is the `QueryRunner`. */
  abstract readonly connection: object;
  /** First parameter of each statement. */
  abstract readonly token: string | null;
  /** PostgreSQL's id of the transaction; undefined if TypeORM reports its end. */
  abstract readonly xid: string | undefined;
  /**
   * The connection of `pg` that it runs on, if the client shows it. With TypeORM's events, it is set by the first
   * statement.
   */
  declare readonly pgClient?: PoolClient | undefined;

  /** The same for clients that only lend it, such as Knex. */
  lentConnection?(): Promise<PoolClient | undefined> | undefined;

  /** @throws TransactionRequiredError if the transaction or savepoint has ended; nothing is written then */
  abstract query<Row extends object>(statement: GuardedStatement, values: readonly unknown[]): Promise<Row[]>;

  /** Like {@link query}, for a statement that returns the answer of a function. */
  abstract answer(statement: GuardedStatement, values: readonly unknown[]): Promise<string>;

  abstract tooLate(options?: { cause?: unknown }): TransactionRequiredError;
}

/** A transaction of the application's pool. Its client reports what is open, which saves a statement. */
class FollowedTransaction extends CallerTransaction {
  readonly token = null;
  readonly xid = undefined;
  readonly connection: object;
  override pgClient: PoolClient | undefined = undefined;

  constructor(private readonly call: FollowedCall) {
    super();
    this.connection = call.connection;
  }

  get handle(): TransactionHandle {
    return this.call.handle;
  }

  /**
   * Runs a statement, which is prepared if the connection allows it. It bypasses the client's `query`, which would
   * write parameters, and with them payloads, to the log of an application that logs its queries.
   */
  async query<Row extends object>({ plain, cheaper }: GuardedStatement, values: readonly unknown[]): Promise<Row[]> {
    const client = await this.call.connect();
    this.pgClient = client;
    const begin = (): void => this.begin(client);
    const isPrepared = plain.name !== undefined && (await hostConnection(client, begin)).isDirect;
    // Checked in the same tick as the statement is sent, so that no COMMIT or ROLLBACK can come in between.
    begin();
    const { name, text } = cheaper ?? plain;
    const query = isPrepared ? namedQuery(name!, text) : { text: plain.text, types: ownTypes };
    const result = await client.query<Row & Record<string, unknown>>(
      query,
      values.slice(isPrepared && cheaper ? 1 : 0),
    );
    return result.rows;
  }

  async answer(statement: GuardedStatement, values: readonly unknown[]): Promise<string> {
    const [row] = await this.query<{ answer: string }>(statement, values);
    return row!.answer;
  }

  /**
   * @throws TransactionRequiredError if the call's transaction or savepoint is not the innermost one, or is about to
   *   end
   */
  private begin(client: Partial<PoolClient>): void {
    if (!this.call.isCurrent) throw this.tooLate();
    // `I` means idle: the caller ended the transaction with the `pg` client, which TypeORM doesn't notice. Older
    // versions of `pg` can't tell.
    if (client.getTransactionStatus?.() === 'I') throw this.tooLate();
    this.call.hasBegun = true;
  }

  tooLate(options?: { cause?: unknown }): TransactionRequiredError {
    return new TransactionRequiredError(
      'The transaction ended, or a nested one (a savepoint) began or ended, before this call could write, so it wrote nothing. Await ' +
        'record, enqueue and similar calls.',
      options,
    );
  }
}

/** A transaction of any client. Each statement checks that the call's token is still valid. */
class GuardedTransaction extends CallerTransaction {
  constructor(
    readonly handle: TransactionHandle,
    private readonly open: OpenTransaction,
    readonly token: string,
    readonly xid: string,
    override readonly pgClient: PoolClient | undefined,
  ) {
    super();
  }

  get connection(): object {
    return this.open.connection;
  }

  override lentConnection(): Promise<PoolClient | undefined> | undefined {
    return this.open.lentConnection?.().catch(() => undefined);
  }

  async query<Row extends object>(statement: GuardedStatement, values: readonly unknown[]): Promise<Row[]> {
    return rowsInJson(await this.answer(statement, values));
  }

  async answer({ answered }: GuardedStatement, values: readonly unknown[]): Promise<string> {
    const { text, name } = answered;
    const [answer] = textColumns(await this.open.query(text, values as (string | null)[], name), ['answer']);
    if (typeof answer !== 'string') throw this.tooLate();
    return answer;
  }

  tooLate(options?: { cause?: unknown }): TransactionRequiredError {
    return new TransactionRequiredError(
      `No transaction was open, or it ended before this call could write. It wrote nothing. ${adviceFor(this.open.client)} Await record, ` +
        'enqueue and similar calls.',
      options,
    );
  }
}

/**
 * A statement that enters the transaction and writes, in one round trip. It takes the token, the module's home, and
 * then `values`. It returns `<xid>=<answer>`, or `<xid> <home>` if it could not safely write.
 */
export interface Shortcut {
  readonly statement: GuardedStatement;
  readonly values: readonly (string | null)[];
}

/** How a call can begin. */
type First = FunctionCall | { readonly of?: undefined; readonly shortcut: Shortcut };

/** The call of a function of the schema. */
export interface FunctionCall {
  readonly of: GuardedFunction;
  /** As JSON. */
  argument(): string;
  /** A `guardedCall` that does the same for less. Without a home, it only checks the token. */
  readonly shortcut?: Shortcut | undefined;
}

/** @throws TransactionRequiredError if the transaction or savepoint has ended */
export function callIn(tx: CallerTransaction, call: FunctionCall): Promise<string> {
  const { of, shortcut } = call;
  return shortcut
    ? tx.answer(shortcut.statement, [tx.token, null, ...shortcut.values])
    : tx.answer(of.statement, [tx.token, call.argument()]);
}

/** Holds back inserts until the end of a callback. */
export interface Batch {
  insertAll(): Promise<void>;
  beforePurge(tx: CallerTransaction, channel: string): Promise<void>;
}

interface Entered {
  readonly joined: CallerTransaction;
  /** Of the {@link FunctionCall}, if entering has made it. */
  readonly answer?: string | null | undefined;
  /** Whether a later call removes its token from the list. */
  readonly spendsToken?: boolean;
}

/** What the first statement of a call returns. */
interface Opened extends Pick<Entered, 'answer'> {
  readonly xid?: string | undefined;
  /** A shortcut leaves it out if it has an answer. */
  readonly home?: string | undefined;
}

function readShortcut(rows: readonly object[]): Opened {
  const [, xid, answer, home] = /^(\d+)(?:=(.+)| (.+))$/s.exec(textColumns(rows, ['answer'])[0] ?? '') ?? [];
  return { xid, answer, home };
}

function readOpening(rows: readonly object[], token: string, hasCall: boolean): Opened {
  const [answer, entered] = hasCall
    ? textColumns(rows, ['answer', 'entered'])
    : [null, ...textColumns(rows, ['entered'])];
  return { answer, ...readEntered(entered ?? '', token) };
}

export const otherDatabase =
  'This transaction belongs to another database than that of DeliveriesModule. Use a separate DeliveriesModule for each database.';

/**
 * How long a second look at the module's database can delay transactions, in ms. They may hold the connections that it
 * needs.
 */
const rereadPatience = 250;

const databaseOf = (home: string): string => home.slice(0, home.lastIndexOf('/'));

/** Runs calls in the transactions of the application. */
@Injectable()
export class CallerTransactions {
  private readonly opening: PreparedStatement;
  private readonly homeText: string;
  /** Identifies the module's database and its table of deliveries; undefined until it has been read. */
  private home: string | undefined;
  private isHomeCurrent = false;
  private rereading: Promise<void> | undefined;
  /**
   * The `origin`s of transactions that were at home. Only their statements may name a function: elsewhere, that aborts
   * the transaction.
   */
  private readonly origins = new WeakSet<object>();
  private readonly batches = new WeakMap<object, Batch>();

  constructor(
    private readonly queue: Queue,
    private readonly database: OwnDatabase,
  ) {
    this.opening = prepared('deliveries_enter', `SELECT ${enterColumn(queue.schema, '$2')}`);
    this.homeText = `SELECT ${homeSql(queue.schema)} AS home`;
  }

  /**
   * Call at startup. Later, the callers' transactions may hold all connections of a pooler, and would wait for
   * themselves.
   */
  async readHome(): Promise<void> {
    const [row] = await this.database.rows<{ home: string }>(this.homeText).catch(() => []);
    this.home = row?.home ?? this.home;
    this.isHomeCurrent = row !== undefined;
  }

  /**
   * Runs `work` in the caller's open transaction. With TypeORM, a commit waits until it is done.
   *
   * @param shortcut runs first, if {@link takesShortcuts} allows it. `work` gets its answer if it has written
   * @throws TransactionRequiredError if no transaction is open, or if it belongs to another database
   */
  join<T>(
    tx: Transaction,
    work: (tx: CallerTransaction, answer?: string | null) => Promise<T>,
    shortcut?: Shortcut,
  ): Promise<T> {
    return tx instanceof CallerTransaction ? work(tx) : noted(tx, () => this.run(tx, work, shortcut && { shortcut }));
  }

  /**
   * Enters a transaction for as long as it lasts, with a statement that the caller has to run anyway.
   *
   * @param enter runs it, and returns the value of its {@link enterColumn}
   * @throws the same errors as {@link join}
   */
  async enterWith(tx: TransactionHandle, enter: (token: string) => Promise<string>): Promise<CallerTransaction> {
    const token = newToken();
    const opened = readEntered(await enter(token), token);
    const followed = this.queue.applicationPool?.followed(tx);
    return followed
      ? new FollowedTransaction(followed.beginCall())
      : await this.guarded(tx, openTransaction(tx), token, opened);
  }

  /** Whether a {@link Shortcut} would save this transaction a round trip. With TypeORM's events, entering takes none. */
  takesShortcuts(tx: Transaction): tx is TransactionHandle {
    if (tx instanceof CallerTransaction) return false;
    try {
      return !this.queue.applicationPool?.followed(tx) && this.isAtHome(openTransaction(tx));
    } catch {
      // `join` rejects with the same error.
      return false;
    }
  }

  private isAtHome({ origin }: OpenTransaction): boolean {
    return this.origins.has(Object(origin) as object) && this.home !== undefined;
  }

  /**
   * Like {@link join}, but begins with the call of a function. That takes one round trip, or two if the transaction has
   * not written yet.
   *
   * @param work gets what the function returned
   */
  call<T>(
    tx: Transaction,
    first: FunctionCall,
    work: (answer: string, tx: CallerTransaction) => Promise<T>,
  ): Promise<T> {
    const answered = async (joined: CallerTransaction, answer?: string | null): Promise<T> =>
      work(answer ?? (await callIn(joined, first)), joined);
    return tx instanceof CallerTransaction ? answered(tx) : noted(tx, () => this.run(tx, answered, first));
  }

  /**
   * The same object for all calls in one transaction.
   *
   * @throws TransactionRequiredError if `tx` is not a transaction
   */
  connectionOf(tx: Transaction): object {
    return tx instanceof CallerTransaction ? tx.connection : (connectionBehind(tx) ?? openTransaction(tx).connection);
  }

  /**
   * The batch inserts before each COMMIT of TypeORM, even in plain SQL, and before `commit()` of Knex and Sequelize.
   * Other commits can't be seen.
   *
   * @returns the function that ends it
   */
  beginBatch(connection: object, batch: Batch): () => void {
    const followed = this.queue.applicationPool?.followed(connection);
    followed?.beforeCommit(() => batch.insertAll());
    const restore = beforeCommitMethod(connection, () => batch.insertAll());
    this.batches.set(connection, batch);
    return () => {
      followed?.beforeCommit(undefined);
      restore?.();
      this.batches.delete(connection);
    };
  }

  /** Lets a purge find the deliveries that a batch holds back. */
  async beforePurge(tx: CallerTransaction, channel: string): Promise<void> {
    await this.batches.get(tx.connection)?.beforePurge(tx, channel);
  }

  private async run<T>(
    tx: TransactionHandle,
    work: (tx: CallerTransaction, answer?: string | null) => Promise<T>,
    first?: First,
  ): Promise<T> {
    const followed = this.queue.applicationPool?.followed(tx)?.beginCall();
    const { joined, answer, spendsToken }: Entered = followed
      ? { joined: new FollowedTransaction(followed) }
      : await this.enter(tx, first);
    const call = work(joined, answer);
    followed?.delayCommit(call);
    try {
      return await call;
    } catch (error) {
      // For example because a channel reads in a transaction that has ended.
      throw saysEnded(error) ? joined.tooLate({ cause: error }) : this.queue.explain(error);
    } finally {
      if (spendsToken) spendToken(joined);
    }
  }

  /** Its statement is sent before anything is awaited, so that it can't get into the next transaction of the connection. */
  private async enter(tx: TransactionHandle, first: First | undefined): Promise<Entered> {
    const open = openTransaction(tx);
    const token = newToken();
    const shortcut = this.isAtHome(open) ? first?.shortcut : undefined;
    const opening =
      (shortcut?.statement.answered as PreparedStatement | undefined) ?? first?.of?.opening ?? this.opening;
    const given = shortcut?.values ?? (first?.of && [first.argument()]);
    const values = given ? [token, this.home ?? null, ...given] : [token];
    if (!shortcut) values.push(takeSpentToken(open.connection));
    const entered = open.atOnce?.(opening, values) ?? open.query(opening.text, values);
    const rows = await entered.catch((error: unknown) => {
      if (!saysEnded(error)) throw this.queue.explain(error);
      throw new TransactionRequiredError(`This transaction has ended. ${adviceFor(open.client)}`, { cause: error });
    });
    const opened = shortcut ? readShortcut(rows) : readOpening(rows, token, given !== undefined);
    return { joined: await this.guarded(tx, open, token, opened), answer: opened.answer, spendsToken: !shortcut };
  }

  /** @throws TransactionRequiredError if the transaction belongs to another database */
  private async guarded(
    tx: TransactionHandle,
    open: OpenTransaction,
    token: string,
    { answer, xid, home }: Opened,
  ): Promise<CallerTransaction> {
    if (!xid || !(answer || home)) return refuseResult('an empty row');
    if (!answer && home !== this.home) await this.requireHome(home!);
    this.origins.add(Object(open.origin) as object);
    return new GuardedTransaction(tx, open, token, xid, await open.pgClient?.().catch(() => undefined));
  }

  /**
   * Reads the home again, since the tables may have been created anew. Without an answer, the name of the database
   * decides.
   *
   * @throws TransactionRequiredError
   */
  private async requireHome(found: string): Promise<void> {
    this.isHomeCurrent = false;
    await (this.rereading ??= withTimeout(
      rereadPatience,
      this.readHome().finally(() => (this.rereading = undefined)),
    ));
    const { home = found, isHomeCurrent } = this;
    if (isHomeCurrent ? home === found : databaseOf(home) === databaseOf(found)) return;
    throw new TransactionRequiredError(otherDatabase);
  }
}

/** A transaction that the module has opened waits for the call, in case its `await` was forgotten. */
function noted<T>(tx: TransactionHandle, start: () => Promise<T>): Promise<T> {
  const scopes = Scope.all().filter(({ statements }) => statements.isOf(tx));
  const shared = scopes.find(({ statements }) => statements.isShared);
  const call = shared ? asOwnCall(shared, start) : start();
  for (const { statements } of scopes) statements.noteCall(call);
  return MaybeFloating.of(call);
}
