import { InputReader } from '../../../options/src';
import { InvalidRequestError } from '../../../queue/src';

/** Reads what operators give. Its methods throw `InvalidRequestError`. */
export const read: InputReader = new InputReader((name, rule) => new InvalidRequestError(name, rule));

/** A tenant or a subject may be recorded as a number, and is stored as text. */
export const numberAsText = <T>(value: T): T | string =>
  Number.isSafeInteger(value) || typeof value === 'bigint' ? String(value) : value;
