// Programs that mix `dataSource.transaction` with other transactions. Each block first writes a row with its own name, so
// PostgreSQL tells whose work has committed.
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises';
import fc from 'fast-check';
import { DataSource } from 'typeorm';
import { runIn } from '../../../../../support/clients/plain-app';
import { gate } from '../../../../../support/until';
import { type Application, noted } from './application';

/** With their relative frequencies. `direct` is `dataSource.transaction`, and `savepoint` is `tx.transaction`. */
const actions = { emit: 6, sendMail: 4, write: 2, pause: 3, throw: 3, fail: 1, spoilCommit: 1, all: 5 };
const blocks = { direct: 4, savepoint: 6, recorder: 6, outside: 1 };
const methods = { method: 2, requiresNew: 1, notSupported: 2 };
type Kind = keyof typeof actions | keyof typeof blocks | keyof typeof methods;

/**
 * `closing` starts a call as soon as its block's callback has ended, and `ending` one turn of the event loop later,
 * when the COMMIT or ROLLBACK is usually on its way. `late` starts it when its block has ended, and `later` when the
 * whole program has. An `item` of `all` runs a statement first, beside the other items of a `Promise.all`.
 */
type Manner = 'await' | 'catch' | 'void' | 'item' | 'closing' | 'ending' | 'late' | 'later';

/** Creates the table on which the step `spoilCommit` makes a COMMIT fail. */
export const seatsTable = 'CREATE TABLE seats (number int UNIQUE INITIALLY DEFERRED)';

export interface Step {
  readonly kind: Kind;
  readonly manner: Manner;
  readonly body?: readonly Step[] | undefined;
  /** The steps of `all`. */
  readonly items?: readonly Step[] | undefined;
}

/** Each block may need a connection, and pools have ten. */
const maxBlocks = 7;

const stepsOf = (step: Step): Step[] => [step, ...(step.body ?? []).flatMap(stepsOf)];
const isCall = (kind: Kind): boolean => kind === 'emit' || kind === 'sendMail';
const hasTx = (kind: Kind | undefined): boolean => kind !== 'outside' && kind !== 'notSupported';
const mayMissCallback = ({ manner }: Step): boolean => ['item', 'closing', 'ending'].includes(manner);
const isAdopted = (kind: Kind | undefined): boolean => kind === 'direct' || kind === 'savepoint';

/** @param around the kinds of the blocks around the step, innermost last */
function mannersOf(kind: Kind, around: readonly Kind[]): Manner[] {
  if (kind === 'pause' || kind === 'throw' || kind === 'write') return ['await'];
  if (kind === 'all') return ['await', 'await', 'catch'];
  if (kind === 'spoilCommit') return ['await'];
  // A package decides what becomes of floating work in its methods.
  const isInMethod = around.some((outer) => outer in methods);
  const mayFloat = isCall(kind) ? !isInMethod || isAdopted(around.at(-1)) : kind in blocks && !isInMethod;
  const lateManners: Manner[] = around.every(isAdopted) ? ['late', 'later'] : ['later'];
  return [
    'await',
    'catch',
    'catch',
    ...(mayFloat ? (['void', 'void'] as const) : []),
    ...(isCall(kind) ? lateManners : []),
    ...(isCall(kind) && hasTx(around.at(-1)) ? (['closing', 'ending'] as const) : []),
  ];
}

const items = fc.array(
  fc.record<Step>({ kind: fc.constantFrom('emit', 'sendMail', 'throw'), manner: fc.constant('item') }),
  { minLength: 2, maxLength: 4 },
);

function bodies(weights: Partial<Record<Kind, number>>, around: readonly Kind[]): fc.Arbitrary<Step[]> {
  const innermost = around.at(-1);
  const isPossible = (kind: Kind): boolean => {
    if (kind === 'savepoint') return isAdopted(innermost) && around.length < 3;
    if (kind === 'write' || kind === 'fail') return isAdopted(innermost);
    if (kind === 'all' || kind === 'spoilCommit') return hasTx(innermost);
    return kind in actions || around.length < 3;
  };
  const steps = (Object.keys(weights) as Kind[]).filter(isPossible).map((kind) => ({
    weight: weights[kind]!,
    arbitrary: fc.record<Step>({
      kind: fc.constant(kind),
      manner: fc.constantFrom(...mannersOf(kind, around)),
      body: kind in actions ? fc.constant(undefined) : bodies(weights, [...around, kind]),
      items: kind === 'all' ? items : fc.constant(undefined),
    }),
  }));
  return fc.array(fc.oneof({ withCrossShrink: true }, ...steps), { minLength: 1, maxLength: 4 });
}

/** If PostgreSQL refuses a SAVEPOINT after a failed statement, TypeORM rolls back the transaction around it instead. */
function hasRefusedSavepoint({ body = [] }: Step): boolean {
  const failure = body.findIndex(({ kind }) => kind === 'fail');
  return (
    failure >= 0 &&
    body.some(({ kind, manner }, index) => kind === 'savepoint' && (index > failure || manner === 'void'))
  );
}

/** If PostgreSQL refuses a RELEASE after a failed statement, TypeORM 0.3.20 rolls back the outer transaction too. */
function mayHaveRefusedRelease(program: Step): boolean {
  const has = (kind: Kind, manners: readonly Manner[]): boolean =>
    stepsOf(program).some((step) => step.kind === kind && manners.includes(step.manner));
  const any: Manner[] = ['await', 'catch', 'void'];
  return (has('savepoint', any) && has('fail', ['catch', 'void'])) || (has('savepoint', ['void']) && has('fail', any));
}

const isOldestTypeOrm = !('sql' in DataSource.prototype);

export function programs(hasPackage: boolean): fc.Arbitrary<Step> {
  const weights = { ...actions, ...blocks, ...(hasPackage && methods) };
  const roots: Kind[] = ['direct', 'direct', 'recorder', ...(hasPackage ? (['method'] as const) : [])];
  return fc
    .oneof(...roots.map((kind) => bodies(weights, [kind]).map((body): Step => ({ kind, manner: 'catch', body }))))
    .filter((program) => stepsOf(program).filter(({ body }) => body).length <= maxBlocks)
    .filter((program) => !stepsOf(program).some(hasRefusedSavepoint))
    .filter((program) => !(isOldestTypeOrm && mayHaveRefusedRelease(program)));
}

/** What the application saw of one step. */
interface Call {
  readonly step: Step;
  /** Its position in the program, such as `1.2.1`. Its rows have this name. */
  readonly name: string;
  /** The block in whose code it stands. */
  readonly around: Call | undefined;
  /** The block whose transaction it is part of, by the manual. */
  readonly within: Call | undefined;
  /** Whether it began after the block around it had resolved or rejected. */
  readonly isAfterBlock: boolean;
  result?: 'resolved' | 'dropped' | 'rejected';
  error?: unknown;
}

/** Where a step runs. */
interface Context {
  readonly call?: Call | undefined;
  readonly tx?: any;
}

function blockJoinedBy({ kind, manner }: Step, around: Call | undefined): Call | undefined {
  if (manner === 'later' || ['direct', 'outside', 'requiresNew', 'notSupported'].includes(kind)) return undefined;
  let block = around;
  while (block?.result) block = block.within;
  return block?.step.kind === 'outside' || block?.step.kind === 'notSupported' ? undefined : block;
}

/** Runs a program, and waits for everything that it has started. */
export async function execute(app: Application, program: Step): Promise<Call[]> {
  const { recorder, nest } = app;
  const calls: Call[] = [];
  const started: Promise<unknown>[] = [];
  const ignore = (): void => undefined;
  const over = gate();

  async function runBody(call: Call, tx: unknown, ended: Promise<unknown>): Promise<void> {
    const afterEnd = ended.then(() => nextTurn());
    const closed = gate();
    const afterClose = closed.passed.then(() => nextTurn());
    const startAfter = (moment: Promise<unknown>, start: () => unknown) =>
      started.push(moment.then(start).catch(ignore));
    try {
      if (tx) await runIn(tx, `INSERT INTO account (handle) VALUES ('${call.name}')`);
      for (const [index, step] of call.step.body!.entries()) {
        const start = (): Promise<void> => runStep(step, `${call.name}.${index + 1}`, { call, tx });
        if (step.manner === 'await') await start();
        if (step.manner === 'catch') await start().catch(ignore);
        if (step.manner === 'void') started.push(start().catch(ignore));
        if (step.manner === 'closing') startAfter(closed.passed, start);
        if (step.manner === 'ending') startAfter(afterClose, start);
        if (step.manner === 'late') startAfter(afterEnd, start);
        if (step.manner === 'later') startAfter(over.passed, start);
      }
    } finally {
      closed.open();
    }
  }

  async function runStep(step: Step, name: string, { call: around, tx }: Context): Promise<void> {
    const call: Call = {
      step,
      name,
      around,
      within: blockJoinedBy(step, around),
      isAfterBlock: around?.result !== undefined,
    };
    const ended = gate();
    const callback = (inner?: unknown): Promise<void> => runBody(call, inner, ended.passed);
    const method = (): Promise<void> => callback(app.current!(nest));
    const runItem = async (item: Step, index: number): Promise<void> => {
      await runIn(tx, 'SELECT 1').catch(ignore);
      await runStep(item, `${name}.${index + 1}`, { call: around, tx });
    };
    const track = (item: Promise<void>): Promise<void> => (started.push(item.catch(ignore)), item);
    const work: Record<Kind, () => unknown> = {
      emit: () => recorder.emit(noted({ name, isKeyed: /[13579]$/.test(name) })),
      sendMail: () => app.sendMail(name),
      write: () => app.insert(tx, name),
      pause: () => delay(1),
      throw: () => Promise.reject(new Error('thrown')),
      fail: () => tx.query('SELECT 1 / 0'),
      spoilCommit: () => tx.query(`INSERT INTO seats VALUES (${calls.length}), (${calls.length})`),
      all: () => Promise.all(step.items!.map(runItem).map(track)),
      direct: () => nest.get(DataSource).transaction(callback),
      savepoint: () => tx.transaction(callback),
      recorder: () => recorder.transaction(callback),
      outside: () => recorder.outside(callback),
      method: () => app.transactional!(nest, method),
      requiresNew: () => app.requiresNew!(nest, method),
      notSupported: () => app.notSupported!(nest, () => callback()),
    };
    calls.push(call);
    try {
      const result: any = await work[step.kind]();
      call.result = result?.deliveries?.length === 0 ? 'dropped' : 'resolved';
    } catch (error) {
      Object.assign(call, { result: 'rejected', error });
      throw error;
    } finally {
      ended.open();
    }
  }

  const finishStarted = async (): Promise<void> => {
    while (started.length > 0) await Promise.all(started.splice(0));
  };
  await runStep(program, '1', {}).catch(ignore);
  // A block that nothing awaits may still be running.
  while (calls.some(({ result }) => !result)) await delay(1);
  over.open();
  await finishStarted();
  return calls;
}

/** Returns what is wrong with one step, given the names of the stored rows. */
function violationOf(call: Call, stored: readonly string[], steps: readonly Step[]): string | undefined {
  const { step, around, within, result } = call;
  const rowCount = stored.filter((name) => name === call.name).length;
  const isCommitted = !within || stored.includes(within.name);
  const isDue = result === 'resolved' && isCommitted;
  const compare = (rows: number): string | undefined =>
    rowCount === (isDue ? rows : 0) ? undefined : `has ${rowCount} rows`;
  if (isCall(step.kind)) {
    // An event has a row, and so has its delivery.
    const rows = step.kind === 'emit' ? 2 : 1;
    const outerKinds = [around, around?.around, around?.around?.around].flatMap((block) => block?.step.kind ?? []);
    // After its end, a scope refuses some calls, and a package decides what they find.
    if (mayMissCallback(step) && call.isAfterBlock && !outerKinds.every(isAdopted)) {
      return rowCount === 0 || (rowCount === rows && result === 'resolved') ? undefined : `has ${rowCount} rows`;
    }
    if (mayMissCallback(step) && isCommitted && result !== 'resolved') return 'is missing from a commit';
    const mustResolve = (step.manner === 'later' ? outerKinds : outerKinds.slice(0, 1)).every(isAdopted);
    if (mustResolve && result === 'rejected') return 'has rejected';
    if (mustResolve && result === 'dropped' && isCommitted) return 'was dropped';
    return compare(rows);
  }
  // TypeORM resolves although a swallowed error has rolled its transaction back.
  if (step.kind === 'direct') return isDue && step.body!.some(({ kind }) => kind === 'fail') ? undefined : compare(1);
  // TypeORM's savepoint undoes the application's statements that run beside it.
  const hasFloatingSavepoint = steps.some(({ kind, manner }) => kind === 'savepoint' && manner === 'void');
  if (step.kind === 'write') return hasFloatingSavepoint ? undefined : compare(1);
  const hasOwnOutcome = step.kind === 'savepoint' || (step.kind === 'recorder' && isAdopted(within?.step.kind));
  return hasOwnOutcome ? compare(1) : undefined;
}

/** Returns a line for each step that breaks a rule. */
export const judge = (program: Step, calls: readonly Call[], stored: readonly string[]): string[] =>
  calls.flatMap((call) => {
    const violation = violationOf(call, stored, stepsOf(program));
    return violation ? `${call.name} ${call.step.kind} ${violation} (${call.result}: ${String(call.error)})` : [];
  });

export function print(step: Step): string {
  const inner = step.body ?? step.items;
  return `${step.manner} ${step.kind}${inner ? ` { ${inner.map(print).join('; ')} }` : ''}`;
}
