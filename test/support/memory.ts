import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

setFlagsFromString('--expose-gc');
export const collectGarbage = runInNewContext('gc') as () => void;

/**
 * Bytes of live objects and buffers. The size of the process also includes garbage, of which a large heap collects
 * little.
 */
export function memoryInUse(): number {
  // Buffers are freed in the background after a collection, and the next one waits for that.
  collectGarbage();
  collectGarbage();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}
