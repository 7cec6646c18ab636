import { createHash } from 'node:crypto';

/**
 * Returns how long the job or email of an order takes: between half and one and a half of the mean, and the same for
 * all contenders. Jobs of equal length would end together, and so favour a queue that claims for many slots at once.
 */
export function workMs(meanMs: number, order: number): number {
  const random = createHash('sha256').update(String(order)).digest().readUInt32BE() / 2 ** 32;
  return Math.round(meanMs * (0.5 + random));
}
