// Names the place in the application's code where a call was made, for warnings and errors.
import { framesOf, frameText } from '../../core/thrown/stack-frames';

/** Where a call was made. V8 formats the stack only if it is read. */
export type CallSite = Pick<Error, 'stack'>;

/** A call of the application that may commit by itself. */
export interface NamedCall {
  readonly name: keyof typeof waysToPassTx;
  readonly site: CallSite;
}

/** The advice on how to pass a transaction, for each call that may commit by itself. */
export const waysToPassTx = {
  sendMail: 'Write sendMail(mail, { tx })',
  'recorder.emit': 'Write recorder.record(tx, event)',
  'recorder.transaction': 'Use the tx of that transaction',
  'A call for webhooks': 'Make it after the commit',
};

/**
 * Captures the caller's stack, so that a later warning can name the application's code.
 *
 * @param frames how many frames to keep. V8's default of 10 ends inside the database client
 */
export function callSite(frames = 40): CallSite {
  const { stackTraceLimit } = Error;
  Reflect.set(Error, 'stackTraceLimit', frames);
  const site = new Error();
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return site;
}

/** Describes the innermost frame of the application's code in a call site, for a warning. */
export function describeCallSite({ stack = '' }: CallSite): string {
  const frame = framesOf(stack, '').find(({ isOfApplication }) => isOfApplication);
  return frame ? frameText(frame) : 'an unknown place';
}

/** Describes the application's three innermost stack frames, because the first is often a shared service. */
export function describeCallers({ stack = '' }: CallSite): string {
  const frames = framesOf(stack, '').filter(({ isOfApplication }) => isOfApplication);
  return frames.slice(0, 3).map(frameText).join(', called from ') || 'an unknown place';
}
