import { inspect } from 'node:util';
import { writableKind } from '../delivery/outcome';
import type { Claim, ThrownError } from '../delivery/row';
import { causesOf, classNameOf, isError, propertyOf } from '../process/thrown';
import { type Frame, framesOf, frameText } from './stack-frames';
import { withoutSecrets } from './without-secrets';

const longest = { place: 200, message: 1_000, stack: 6_000 };
const mostFrames = 10;

/**
 * The place is the application's first frame in the innermost cause that has one: a `catch` that wraps all errors would
 * hide their origins.
 */
export function describeThrown(thrown: Claim['thrown'], withDetails = false): ThrownError | undefined {
  if (!thrown) return undefined;
  const chain = causesOf(thrown.error).map((error) => ({ error, frames: framesOfThrown(error) }));
  const origin = chain.map(({ frames }) => frames.find((each) => each.isOfApplication)).findLast(Boolean);
  const place = storable(origin ? frameText(origin) : thrown.method, longest.place);
  const described = { class: classOf(thrown.error), place };
  const statusCode = chain.flatMap(({ error }) => statusesOf(error)).find(isStatusCode);
  const status = statusCode === undefined ? undefined : { statusCode };
  if (!withDetails) return status ? { ...described, details: status } : described;
  const texts = chain.map(({ error, frames }) => stackText(error, frames));
  const share = Math.floor(longest.stack / chain.length) - 20;
  const stack = texts.map((text) => storable(text, share)).join('\nCaused by ');
  return { ...described, details: { ...status, message: messageOf(thrown.error), stack } };
}

export const classOf = (error: unknown): string => writableKind(isError(error) ? classNameOf(error) : typeof error);

/** Where HTTP clients, SDKs and nodemailer keep the status of a reply. */
export const statusesOf = (error: unknown): unknown[] =>
  [error, propertyOf(error, 'response')].flatMap((each) =>
    ['status', 'statusCode', 'responseCode'].map((name) => propertyOf(each, name)),
  );

/** Of HTTP or SMTP. Any other value may be text from a response, which all operators would see. */
const isStatusCode = (value: unknown): value is number =>
  typeof value === 'number' && Number.isInteger(value) && value >= 100 && value <= 599;

/** The `stack` of a plain object may come from a response. */
function framesOfThrown(error: unknown): Frame[] {
  const [stack, message] = [propertyOf(error, 'stack'), propertyOf(error, 'message')];
  if (!isError(error) || typeof stack !== 'string') return [];
  try {
    return framesOf(stack, typeof message === 'string' ? message : '');
  } catch {
    // The working directory was deleted, for example. The outcome must be written anyway.
    return [];
  }
}

/** Leaves out nested values, where HTTP clients keep headers and bodies. */
export function messageOf(error: unknown): string {
  const message = typeof error === 'string' ? error : propertyOf(error, 'message');
  if (typeof message === 'string') return shown(message);
  try {
    return isError(error) ? '' : shown(inspect(error, { depth: 0, breakLength: Infinity }));
  } catch {
    return '';
  }
}

const shown = (message: string): string => storable(withoutSecrets(message, longest.message), longest.message);

const stackText = (error: unknown, frames: readonly Frame[]): string =>
  [`${classOf(error)}: ${messageOf(error)}`, ...frames.slice(0, mostFrames).map(frameText)].join('\n    at ');

/** PostgreSQL refuses NUL and unpaired surrogates, and the outcome would be lost with them. */
const storable = (text: string, most: number): string =>
  (text.length > most ? `${text.slice(0, most - 1)}…` : text).replaceAll(/[\0\p{Surrogate}]/gu, '\uFFFD');
