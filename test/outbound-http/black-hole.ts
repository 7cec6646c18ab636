import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setImmediate as nextTurn, setTimeout as wait } from 'node:timers/promises';

export interface BlackHole {
  port: number;
  close(): void;
}

/**
 * An address that never answers connection attempts: its process is stopped and its queue of pending connections is
 * full, so the kernel drops every further SYN. Linux only.
 */
export async function startBlackHole(host: string): Promise<BlackHole> {
  const script = `const s = require('node:net').createServer(() => {});
    s.listen({ port: 0, host: ${JSON.stringify(host)}, backlog: 1 }, () => process.stdout.write(String(s.address().port)));`;
  const child = spawn(process.execPath, ['-e', script], { stdio: ['ignore', 'pipe', 'inherit'] });
  const [text]: unknown[] = await once(child.stdout, 'data');
  const port = Number(String(text));
  child.kill('SIGSTOP');
  const fillers: Socket[] = [];
  const close = (): void => {
    for (const socket of fillers) {
      socket.destroy();
    }
    child.kill('SIGKILL');
  };
  for (let tries = 0; tries < 20; tries++) {
    const socket = connect({ host, port });
    socket.on('error', () => undefined);
    fillers.push(socket);
    // On loopback, a connection is accepted within a millisecond. If it takes more than 100 ms, it was dropped.
    // After a stall, timers run before sockets are polled, so the verdict waits for one more turn.
    const dropped = wait(100).then(() => nextTurn(false));
    const taken = await Promise.race([once(socket, 'connect').then(() => true), dropped]);
    if (!taken) {
      return { port, close };
    }
  }
  close();
  throw new Error('the queue of waiting connections never filled');
}
