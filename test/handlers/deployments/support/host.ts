import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { endOf, spawnTs, type TsChildEnd } from '../../../support/ts-child';
import type { Calls } from './host.child';

const file = 'test/handlers/deployments/support/host.child.ts';

/** A process for applications of the shop. It starts with the first call, and again after a kill. */
export class Host {
  private current: { child: ChildProcess; ended: Promise<TsChildEnd> } | undefined;

  get pid(): number | undefined {
    return this.current?.child.pid;
  }

  /** One at a time. */
  async call<Name extends keyof Calls>(name: Name, ...args: Parameters<Calls[Name]>): Promise<void> {
    if (!this.current) {
      const child = spawnTs(file);
      this.current = { child, ended: endOf(child) };
    }
    const { child, ended } = this.current;
    child.send([name, ...args]);
    const answer = await Promise.race([once(child, 'message'), ended]);
    if ('stderr' in answer) throw new Error(`The process ended during ${name}: ${answer.stderr}`);
  }

  async kill(): Promise<void> {
    this.current?.child.kill('SIGKILL');
    await this.current?.ended;
    this.current = undefined;
  }
}
