import { setTimeout as delay } from 'node:timers/promises';
import { DeliveryOperations } from 'nest-deliveries';
import { gate } from '../../../../../support/until';
import { type Application, noted } from './application';
import { type Kind, type Program, type Step, stepsOf } from './programs';
import { handled, personal } from './runs';

/** What the application saw of one call. */
export interface Call {
  readonly kind: Kind | Program['place'];
  /** Its position in the program, such as `7.2.1`. Its row has this name. */
  readonly name: string;
  /** The call whose transaction it is part of, by the manual. */
  readonly within: Call | undefined;
  result?: 'resolved' | 'rejected';
  error?: unknown;
  /** Its callback has returned without an error. */
  hasReturned?: true;
}

/** Where a step runs. */
interface Context {
  readonly call: Call;
  readonly tx: any;
  /** All calls around it have ended. */
  readonly left: Promise<unknown>;
}

/** An account with this handle exists, so inserting it fails. */
export const taken = 'taken';

/** An account whose handle begins with this makes the COMMIT fail. */
export const spoiled = 'spoiled';

/** An account whose handle begins with this takes 20 ms to insert. */
export const slow = 'slow';

const ignore = (): void => undefined;

/** Runs a program. `calls` fills as it runs, and `ended` resolves when everything that it has started has ended. */
export function execute(app: Application, program: Program, id: string): { calls: Call[]; ended: Promise<void> } {
  const { recorder, nest, mode } = app;
  const event = app.runs ? handled : noted;
  const calls: Call[] = [];
  const started: Promise<unknown>[] = [];
  const over = gate();
  const track = <T>(promise: Promise<T>): Promise<T> => (started.push(promise.catch(ignore)), promise);

  async function observe(call: Call, work: () => unknown): Promise<void> {
    calls.push(call);
    try {
      await work();
      call.result = 'resolved';
    } catch (error) {
      Object.assign(call, { result: 'rejected', error });
      throw error;
    }
  }

  async function runBody(body: readonly Step[], context: Context): Promise<void> {
    for (const [index, step] of body.entries()) {
      const start = (): Promise<void> => runStep(step, `${context.call.name}.${index + 1}`, context);
      const promise = track(step.manner === 'later' ? context.left.then(start) : start());
      if (step.manner === 'await') await promise;
      if (step.manner === 'catch') await promise.catch(ignore);
    }
    context.call.hasReturned = true;
  }

  function runStep(step: Step, name: string, { call: around, tx, left }: Context): Promise<void> {
    const call: Call = { kind: step.kind, name, within: joins(step) ? around : undefined };
    const ended = gate();
    const callback = (inner: unknown): Promise<void> =>
      track(runBody(step.body!, { call, tx: inner, left: Promise.all([left, ended.passed]) }));
    const insert = (handle: string): unknown =>
      app.insert(mode === 'join' && app.current ? app.current(nest) : tx, handle);
    // Not without a limit, because the transaction may be waiting for this call.
    const linger = (): Promise<void> => Promise.race([over.passed, delay(15)]);
    const work: Record<Kind, () => unknown> = {
      write: () => insert(name),
      fail: () => insert(taken),
      record: () => recorder.record(tx, event({ name })),
      recordKeyed: () => recorder.record(tx, noted({ name, isKeyed: true })),
      emit: () => recorder.emit(event({ name })),
      emitOutside: () => recorder.outside(() => recorder.emit(event({ name }))),
      recordAndPurge: async () => {
        await recorder.record(tx, personal({ name }));
        await nest.get(DeliveryOperations).purge(tx, 'handlers', { recipient: { name } });
      },
      spoilCommit: () => insert(`${spoiled} ${name}`),
      sendMail: async () => {
        const { deliveries } = await app.sendMail(name);
        // An email that begins after a rollback resolves where `emit` rejects.
        if (step.manner === 'later' && deliveries.length === 0) throw new Error('dropped');
      },
      sendMailWithTx: () => app.sendMail(name, tx),
      sendMailOutside: () => recorder.outside(() => app.sendMail(name)),
      slowStatement: () => insert(`${slow} ${name}`),
      pause: () => delay(2),
      linger,
      throw: () => Promise.reject(new Error('thrown')),
      // A handler goes on after its timeout. Elsewhere, the application gives up by itself.
      timeOut: () => (program.place === 'handler' ? over.passed : linger().then(work.throw)),
      nest: () => recorder.transaction(callback),
      outside: () => recorder.outside(() => recorder.transaction(callback)),
      requiresNew: () => app.requiresNew!(nest, () => callback(app.current!(nest))),
    };
    return observe(call, work[step.kind]).finally(ended.open);
  }

  function joins({ kind, manner }: Step): boolean {
    if (manner === 'later' || ['outside', 'emitOutside', 'sendMailOutside', 'requiresNew'].includes(kind)) return false;
    return mode === 'join' || kind !== 'nest';
  }

  async function run(): Promise<void> {
    const call: Call = { kind: program.place, name: id, within: undefined };
    const callback = (tx: unknown): Promise<void> => track(runBody(program.body, { call, tx, left: over.passed }));
    const timeout = stepsOf(program.body).some(({ kind }) => kind === 'timeOut') ? 'short' : undefined;
    await observe(call, () =>
      program.place === 'handler' ? app.inHandler(callback, timeout) : recorder.transaction(callback),
    ).catch(ignore);
    over.open();
    while (started.length > 0) await Promise.all(started.splice(0));
  }

  return { calls, ended: run() };
}
