// Import this before `pg`, which reads `getStream` when it is loaded.

let createSocket: (() => object) | undefined;

require('pg/lib/stream').getStream = () => createSocket?.();

/** Sets what `pg` uses instead of a TCP socket, for connections without the option `stream`. */
export function connectThrough(create: () => object): void {
  createSocket = create;
}
