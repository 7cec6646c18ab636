import fc from 'fast-check';

/** With their relative frequencies. `execute.ts` says what each one does. */
const actions = {
  write: 8,
  record: 4,
  recordKeyed: 2,
  emit: 4,
  emitOutside: 1,
  pause: 4,
  linger: 2,
  throw: 4,
  fail: 2,
  timeOut: 1,
  recordAndPurge: 2,
  spoilCommit: 1,
  sendMail: 5,
  sendMailWithTx: 3,
  sendMailOutside: 1,
  slowStatement: 2,
};
const blocks = { nest: 12, outside: 3, requiresNew: 6 };
/**
 * How the code treats a step's promise. `later` starts the step, like a timer, after the transactions around it have
 * ended.
 */
const manners = { await: 5, catch: 3, void: 3, later: 1 };

export type Kind = keyof typeof actions | keyof typeof blocks;
export type Manner = keyof typeof manners;

/** A kind of step, or only its floating form. */
export type LeftOut = Kind | `void ${Kind}`;

/** The steps of applications that have `EmailQueue`. */
export const mailKinds: readonly Kind[] = ['sendMail', 'sendMailWithTx', 'sendMailOutside', 'slowStatement'];

export interface Step {
  readonly kind: Kind;
  readonly manner: Manner;
  readonly body?: readonly Step[];
}

export interface Program {
  readonly place: 'transaction' | 'handler';
  readonly body: readonly Step[];
}

/** Each block may need a connection, and pools have ten. */
const mostBlocks = 6;
/** A package opens and commits this transaction, so the package decides what caught errors and floating calls do in it. */
const inRequiresNew: readonly Kind[] = ['write', 'record', 'linger', 'throw', 'timeOut'];

/** `later` is only for steps that don't use the old `tx`. */
function mannersOf(kind: Kind): Manner[] {
  if (['pause', 'linger', 'throw'].includes(kind)) return ['await'];
  const needsNoTx = kind in blocks || /^(emit|sendMail)(Outside)?$/.test(kind);
  return ['await', 'catch', 'void', ...(needsNoTx ? (['later'] as const) : [])];
}

export const stepsOf = (body: readonly Step[] = []): Step[] => body.flatMap((step) => [step, ...stepsOf(step.body)]);

export function programs(without: readonly LeftOut[]): fc.Arbitrary<Program> {
  const weights = { ...actions, ...blocks };
  const anyManner = (kind: Kind): fc.Arbitrary<Manner> =>
    fc.constantFrom(
      ...mannersOf(kind)
        .filter((manner) => manner !== 'void' || !without.includes(`void ${kind}`))
        .flatMap((manner) => Array<Manner>(manners[manner]).fill(manner)),
    );

  function body(depth: number, isPlain = false): fc.Arbitrary<Step[]> {
    const kinds = isPlain ? inRequiresNew : (Object.keys(depth === 0 ? actions : weights) as Kind[]);
    const steps = kinds
      .filter((kind) => !without.includes(kind))
      .map((kind) => ({
        weight: weights[kind],
        arbitrary: fc.record<Step>({
          kind: fc.constant(kind),
          manner: isPlain ? fc.constant('await') : anyManner(kind),
          body: kind in blocks ? body(depth - 1, kind === 'requiresNew') : fc.constant(undefined),
        }),
      }));
    return fc.array(fc.oneof({ withCrossShrink: true }, ...steps), { minLength: 1, maxLength: 4 });
  }

  return fc
    .record<Program>({ place: fc.constantFrom('transaction', 'handler'), body: body(3) })
    .filter((program) => stepsOf(program.body).filter((step) => step.body).length <= mostBlocks);
}

const awaited = (kind: Kind): Step => ({ kind, manner: 'await' });

/** Each way in which a recorded delivery can disappear, so that a few programs are enough to meet them all. */
export const vanishing: Program[] = [
  [awaited('record')],
  [awaited('record'), { kind: 'nest', manner: 'catch', body: [awaited('emit'), awaited('throw')] } as const],
  [awaited('record'), { kind: 'fail', manner: 'catch' } as const],
  [awaited('record'), awaited('spoilCommit')],
  [awaited('recordAndPurge'), awaited('emit')],
].map((body) => ({ place: 'transaction', body }));

const printBody = (body: readonly Step[]): string =>
  `{ ${body.map((step) => [step.manner, step.kind, ...(step.body ? [printBody(step.body)] : [])].join(' ')).join('; ')} }`;

export const print = ({ place, body }: Program): string => `${place} ${printBody(body)}`;
