import type { ChildProcess } from 'node:child_process';
import { readSync } from 'node:fs';

// The speed of a shared machine changes by half within seconds. Processes that take turns of under a second see the same speed.

export const turnIsOver = 'turn is over';

/** Blocks this process until its next turn. */
export function waitForTurn(): void {
  process.send!(turnIsOver);
  readSync(0, Buffer.alloc(1));
}

/** Lets one process run at a time. Each must call {@link waitForTurn} before it starts its work. */
export function giveTurns(children: readonly ChildProcess[]): void {
  const running = new Set(children);
  const waiting: ChildProcess[] = [];
  const pass = (child: ChildProcess): void => {
    running.delete(child);
    const next = running.size === 0 && waiting.shift();
    if (!next) return;
    running.add(next);
    next.stdin!.write('.');
  };
  for (const child of children) {
    child.on('exit', () => pass(child));
    child.on('message', (message) => {
      if (message !== turnIsOver) return;
      waiting.push(child);
      pass(child);
    });
  }
}
