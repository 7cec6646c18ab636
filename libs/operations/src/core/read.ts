import { InputReader } from '../../../options/src';
import { InvalidRequestError } from '../../../queue/src';

/** Parses and validates the input of operators. Its methods throw `InvalidRequestError`. */
export const read: InputReader = new InputReader((name, rule) => new InvalidRequestError(name, rule));

/**
 * Converts an integer to a string, and returns other values unchanged. A tenant or a subject may be recorded as a
 * number, but is stored as text.
 */
export const numberAsText = <T>(value: T): T | string =>
  Number.isSafeInteger(value) || typeof value === 'bigint' ? String(value) : value;
