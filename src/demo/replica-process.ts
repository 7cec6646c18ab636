import { fork, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { extname, join } from 'node:path';
import type { Configuration } from '../configuration';
import type { ReplicaMessage } from './replica';
import { until } from './until';

/** A replica in a separate process. */
export class ReplicaProcess {
  private readonly name: string;
  private readonly child: ChildProcess;
  /** A shell that kills the frozen replica if the demo ends first. */
  private watchdog: ChildProcess | undefined;
  private url: string | undefined;
  private lostLeases = 0;
  /** Everything that the replica wrote to stdout and stderr. */
  output = '';
  private readonly exited: Promise<unknown>;

  constructor(configuration: Configuration) {
    this.name = configuration.replica;
    // Uses the extension of this file, which is either compiled or TypeScript.
    this.child = fork(join(__dirname, `replica${extname(__filename)}`), {
      env: { ...process.env, DEMO_CONFIGURATION: JSON.stringify(configuration) },
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    });
    this.exited = once(this.child, 'exit');
    for (const stream of [this.child.stdout, this.child.stderr]) {
      stream?.setEncoding('utf8').on('data', (text: string) => (this.output += text));
    }
    this.child.on('message', (message: ReplicaMessage) => {
      if ('url' in message) this.url = message.url;
      else this.lostLeases = message.leaseLost;
    });
  }

  /** Waits until the replica listens for requests. */
  async waitUntilListening(): Promise<void> {
    await until(`replica ${this.name} is up`, () => this.url ?? this.requireAlive());
  }

  /** The replica's URL. It is known once the replica listens. */
  get address(): string {
    return this.url!;
  }

  /** Sends SIGKILL, so there is no clean-up. Resolves when the process has ended. */
  async kill(): Promise<void> {
    this.child.kill('SIGKILL');
    await this.exited;
  }

  /** Sends SIGSTOP. The process keeps its connections and stops running, like a suspended machine. */
  freeze(): void {
    // A frozen process doesn't notice when this process ends, so a shell kills it. The shell waits for the end of a
    // pipe that closes with this process.
    this.watchdog = spawn('/bin/sh', ['-c', 'read -r line; kill -s KILL "$0"', String(this.child.pid)], {
      detached: true,
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    this.child.kill('SIGSTOP');
  }

  /** Sends SIGCONT, so that a frozen replica continues. */
  thaw(): void {
    this.child.kill('SIGCONT');
    this.watchdog?.kill('SIGKILL');
  }

  /**
   * Waits until this replica has failed to store an outcome because another replica had taken over the delivery.
   *
   * @returns the number of such outcomes
   */
  async waitForLostLeases(): Promise<number> {
    return await until(`replica ${this.name} has noticed that it lost a lease`, () => {
      this.requireAlive();
      this.child.send('lease lost?');
      return this.lostLeases > 0 ? this.lostLeases : undefined;
    });
  }

  /**
   * Sends SIGTERM for a graceful shutdown.
   *
   * @returns its exit code
   */
  async terminate(): Promise<number | null> {
    this.child.kill('SIGTERM');
    await this.exited;
    return this.child.exitCode;
  }

  private requireAlive(): undefined {
    if (this.child.exitCode === null && this.child.signalCode === null) return undefined;
    throw new Error(
      `Replica ${this.name} exited unexpectedly (${this.child.exitCode ?? this.child.signalCode}). ${this.output}`,
    );
  }
}
