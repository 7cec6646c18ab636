import { inspect, isDeepStrictEqual } from 'node:util';

/** The product did something that the model doesn't allow. */
export class Difference extends Error {}

export function must(holds: unknown, otherwise: string): asserts holds {
  if (!holds) throw new Difference(otherwise);
}

export function mustEqual(what: string, found: unknown, expected: unknown): void {
  if (isDeepStrictEqual(found, expected)) return;
  const show = (value: unknown): string =>
    inspect(value, { depth: 4, breakLength: Infinity, compact: true, maxArrayLength: 10, maxStringLength: 100 });
  throw new Difference(`${what}: found ${show(found)}, expected ${show(expected)}.`);
}
