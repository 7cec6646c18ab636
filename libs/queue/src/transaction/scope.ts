import type { TransactionHandle } from '../clients/adapter';
import type { Isolation } from '../clients/application-pool';
import { TransactionRequiredError } from '../errors';
import { asyncValue, withAsyncValue } from '../process/async-values';
import { refuse } from '../clients/registry';
import { damaged, notReloaded, rolledBack, unflushed } from './refusals';
import { textColumns } from '../clients/reshaped-results';
import type { Author, Statements } from './statements';
import type { CallSite, Traps } from './traps';

const byStrength: readonly string[] = ['READ COMMITTED', 'REPEATABLE READ', 'SERIALIZABLE'];

/**
 * A transaction that the module has opened, or the savepoint of a call that has joined one, as the code inside it finds
 * it.
 */
export class Scope implements Author {
  /** Whether it was committed or released. */
  readonly kept: Promise<boolean>;
  /** Its work is running, so calls can join it. */
  isOpen = true;
  private isUndone = false;
  private resolve!: (isKept: boolean) => void;
  /** Joined calls run one after the other, because savepoints can't overlap. */
  private lastCall: Promise<unknown> | undefined;
  /** The joined calls that have not ended. */
  private readonly calls = new Set<CallSite>();
  /** Why it must not be committed. */
  private damage: Error | undefined;

  constructor(
    private readonly module: { readonly traps: Traps },
    readonly statements: Statements,
    readonly parent?: Scope,
  ) {
    this.kept = new Promise((resolve) => (this.resolve = resolve));
  }

  /** The innermost scope of each module. */
  static all(): readonly Scope[] {
    return (asyncValue(Scope) as Scope[] | undefined) ?? [];
  }

  static of(module: object): Scope | undefined {
    return Scope.all().find((scope) => scope.module === module);
  }

  /** Runs `work` without the scope of one module, or of any. */
  static leave<T>(work: () => T, module?: object): T {
    const all = Scope.all();
    if (all.length === 0) return work();
    return withAsyncValue(Scope, module ? all.filter((scope) => scope.module !== module) : [], work);
  }

  /** For the code inside it. It refuses statements after a rollback. */
  get tx(): TransactionHandle {
    return this.statements.tx;
  }

  get root(): Scope {
    return this.parent?.root ?? this;
  }

  get isRolledBack(): boolean {
    return this.isUndone || (this.parent?.isRolledBack ?? false);
  }

  isWithin(outer: Author): boolean {
    return this === outer || (this.parent?.isWithin(outer) ?? false);
  }

  /** Also waits for what `work` has not awaited, which would otherwise use the connection after the transaction. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    const { statements, module } = this;
    const scopes = [...Scope.all().filter((scope) => scope.module !== module), this];
    try {
      const result = await withAsyncValue(Scope, scopes, () => statements.by(this, work));
      await this.close();
      if (this.damage) throw this.damage;
      await (this.parent ? statements.drain(this) : statements.close(this));
      return result;
    } catch (error) {
      this.end(false);
      await this.close();
      throw statements.explain(error);
    } finally {
      await statements.flush(this);
    }
  }

  end(isKept: boolean): void {
    this.isOpen = false;
    this.isUndone ||= !isKept;
    if (!this.parent) this.statements.state = this.isUndone ? 'rolled back' : 'committed';
    this.resolve(isKept);
  }

  /**
   * Runs `work` in a savepoint.
   *
   * @throws TransactionRequiredError
   */
  async join<T>(work: () => Promise<T>, isolation: Isolation | undefined, site: CallSite): Promise<T> {
    const before = this.lastCall;
    const over = this.calls.size > 0 ? this.module.traps.waitForTurn(site) : undefined;
    let next!: () => void;
    this.lastCall = new Promise<void>((resolve) => (next = resolve));
    this.calls.add(site);
    try {
      await before;
      over?.();
      return await new Scope(this.module, this.statements, this).inSavepoint(work, isolation);
    } catch (error) {
      throw this.statements.explain(error);
    } finally {
      this.calls.delete(site);
      next();
    }
  }

  /** @returns the end of the joined calls */
  private close(): Promise<unknown> | undefined {
    this.isOpen = false;
    for (const site of this.calls) this.module.traps.notAwaited(site);
    return this.lastCall;
  }

  private get depth(): number {
    return this.parent ? this.parent.depth + 1 : 0;
  }

  private async inSavepoint<T>(work: () => Promise<T>, isolation: Isolation | undefined): Promise<T> {
    const { statements } = this;
    if (this.isRolledBack) throw rolledBack();
    // What a handler's transaction runs first must not be undone with the savepoint.
    await statements.hold?.('');
    if (isolation !== undefined) await this.requireIsolation(isolation);
    // A call whose caller has failed leaves its savepoint behind, and the caller must roll back past it.
    const name = `deliveries_call_${this.depth}`;
    const { writes } = statements;
    let restoreMemory: ((mayHaveWritten: boolean) => Promise<boolean>) | undefined;
    statements.beginSavepoint(this);
    try {
      await this.query(`SAVEPOINT ${name}`);
    } catch (error) {
      statements.endSavepoint(this);
      throw error;
    }
    try {
      restoreMemory = statements.client.markMemory?.(this.depth);
      const result = await this.run(work);
      await this.query(`RELEASE ${name}`);
      statements.endSavepoint(this);
      this.end(true);
      return result;
    } catch (error) {
      this.end(false);
      if (!(await this.undo(name))) this.parent!.damage ??= damaged(error);
      else if (restoreMemory) {
        const damage = await restoreMemory(statements.writes > writes).then(
          (isRestored) => (isRestored ? undefined : unflushed(error)),
          notReloaded,
        );
        this.parent!.damage ??= damage;
      }
      throw error;
    }
  }

  /** @returns whether it has undone this call, and nothing else */
  private async undo(name: string): Promise<boolean> {
    try {
      await this.query(`ROLLBACK TO ${name}`);
      const isMixed = this.statements.endSavepoint(this);
      await this.query(`RELEASE ${name}`);
      return !isMixed;
    } catch {
      this.statements.endSavepoint(this);
      return false;
    }
  }

  private async query(text: string): Promise<object[]> {
    const { client } = this.statements;
    if (this.parent!.isRolledBack) throw rolledBack();
    if (client.hasEnded?.()) refuse(client.client);
    return await this.statements.own(() => client.query(text, []));
  }

  private async requireIsolation(needed: Isolation): Promise<void> {
    const rows = await this.query(`SELECT upper(current_setting('transaction_isolation')) AS level`);
    const [level] = textColumns(rows, ['level']);
    if (Math.max(0, byStrength.indexOf(level!)) >= byStrength.indexOf(needed)) return;
    throw new TransactionRequiredError(
      `This call of recorder.transaction needs the isolation ${needed}, but the transaction around it has ${level}. Give the outer ` +
        'recorder.transaction or the transactional handler that isolation, or start this call in recorder.outside(() => …).',
    );
  }
}
