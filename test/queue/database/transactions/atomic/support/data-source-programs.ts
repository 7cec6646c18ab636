// Programs that mix `dataSource.transaction` with other transactions. Each block first writes a row with its own name, so
// PostgreSQL tells whose work has committed.
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises';
import fc from 'fast-check';
import { DataSource } from 'typeorm';
import { runIn } from '../../../../../support/clients/plain-app';
import { gate } from '../../../../../support/until';
import { type Application, noted } from './application';

/** With their relative frequencies. `direct` is `dataSource.transaction`, and `savepoint` is `tx.transaction`. */
const actions = { emit: 6, sendMail: 4, write: 2, pause: 3, throw: 3, fail: 1 };
const blocks = { direct: 4, savepoint: 6, recorder: 6, outside: 1 };
const methods = { method: 2, requiresNew: 1, notSupported: 2 };
type Kind = keyof typeof actions | keyof typeof blocks | keyof typeof methods;

/** `late` starts a call when its block has ended, and `later` when the whole program has. */
type Manner = 'await' | 'catch' | 'void' | 'late' | 'later';

export interface Step {
  readonly kind: Kind;
  readonly manner: Manner;
  readonly body?: readonly Step[] | undefined;
}

/** Each block may need a connection, and pools have ten. */
const maxBlocks = 7;

const stepsOf = (step: Step): Step[] => [step, ...(step.body ?? []).flatMap(stepsOf)];
const isCall = (kind: Kind): boolean => kind === 'emit' || kind === 'sendMail';
const isAdopted = (kind: Kind | undefined): boolean => kind === 'direct' || kind === 'savepoint';

/** @param around the kinds of the blocks around the step, innermost last */
function mannersOf(kind: Kind, around: readonly Kind[]): Manner[] {
  if (kind === 'pause' || kind === 'throw' || kind === 'write') return ['await'];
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
  ];
}

function bodies(weights: Partial<Record<Kind, number>>, around: readonly Kind[]): fc.Arbitrary<Step[]> {
  const innermost = around.at(-1);
  const isPossible = (kind: Kind): boolean => {
    if (kind === 'savepoint') return isAdopted(innermost) && around.length < 3;
    if (kind === 'write' || kind === 'fail') return isAdopted(innermost);
    return kind in actions || around.length < 3;
  };
  const steps = (Object.keys(weights) as Kind[]).filter(isPossible).map((kind) => ({
    weight: weights[kind]!,
    arbitrary: fc.record<Step>({
      kind: fc.constant(kind),
      manner: fc.constantFrom(...mannersOf(kind, around)),
      body: kind in actions ? fc.constant(undefined) : bodies(weights, [...around, kind]),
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

export function programs(hasPackage: boolean): fc.Arbitrary<Step> {
  const weights = { ...actions, ...blocks, ...(hasPackage && methods) };
  const roots: Kind[] = ['direct', 'direct', 'direct', 'recorder', ...(hasPackage ? (['method'] as const) : [])];
  return fc
    .oneof(...roots.map((kind) => bodies(weights, [kind]).map((body): Step => ({ kind, manner: 'catch', body }))))
    .filter((program) => stepsOf(program).filter(({ body }) => body).length <= maxBlocks)
    .filter((program) => stepsOf(program).some(({ kind }) => kind === 'direct'))
    .filter((program) => !stepsOf(program).some(hasRefusedSavepoint));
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
  isCallbackRunning?: boolean;
  result?: 'resolved' | 'dropped' | 'rejected';
  error?: unknown;
}

/** Where a step runs. */
interface Context {
  readonly call?: Call;
  readonly tx?: any;
}

function blockJoinedBy({ kind, manner }: Step, around: Call | undefined): Call | undefined {
  if (manner === 'later' || ['direct', 'outside', 'requiresNew', 'notSupported'].includes(kind)) return undefined;
  let block = around;
  while (block && !block.isCallbackRunning) block = block.within;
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
    call.isCallbackRunning = true;
    try {
      if (tx) await runIn(tx, `INSERT INTO account (handle) VALUES ('${call.name}')`);
      for (const [index, step] of call.step.body!.entries()) {
        const start = (): Promise<void> => runStep(step, `${call.name}.${index + 1}`, { call, tx });
        if (step.manner === 'await') await start();
        if (step.manner === 'catch') await start().catch(ignore);
        if (step.manner === 'void') started.push(start().catch(ignore));
        if (step.manner === 'late') started.push(afterEnd.then(start).catch(ignore));
        if (step.manner === 'later') started.push(over.passed.then(start).catch(ignore));
      }
    } finally {
      call.isCallbackRunning = false;
    }
  }

  async function runStep(step: Step, name: string, { call: around, tx }: Context): Promise<void> {
    const call: Call = { step, name, around, within: blockJoinedBy(step, around) };
    const ended = gate();
    const callback = (inner?: unknown): Promise<void> => runBody(call, inner, ended.passed);
    const method = (): Promise<void> => callback(app.current!(nest));
    const work: Record<Kind, () => unknown> = {
      emit: () => recorder.emit(noted({ name, isKeyed: /[13579]$/.test(name) })),
      sendMail: () => app.sendMail(name),
      write: () => app.insert(tx, name),
      pause: () => delay(1),
      throw: () => Promise.reject(new Error('thrown')),
      fail: () => tx.query('SELECT 1 / 0'),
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
    const outerKinds = [around, around?.around, around?.around?.around].flatMap((block) => block?.step.kind ?? []);
    const mustResolve = (step.manner === 'later' ? outerKinds : outerKinds.slice(0, 1)).every(isAdopted);
    if (mustResolve && result === 'rejected') return 'has rejected';
    if (mustResolve && result === 'dropped' && isCommitted) return 'was dropped';
    // An event has a row, and so has its delivery.
    return compare(step.kind === 'emit' ? 2 : 1);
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

export const print = ({ kind, manner, body }: Step): string =>
  `${manner} ${kind}${body ? ` { ${body.map(print).join('; ')} }` : ''}`;
