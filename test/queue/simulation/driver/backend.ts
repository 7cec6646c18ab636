import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Network } from './network';
import {
  encode,
  fromClient,
  fromServer,
  headerBytes,
  type Notice,
  noticeOf,
  splitMessages,
  textAt,
  typeOf,
} from './protocol';
import { noticeCodes } from './server';
import type { VirtualSocket } from './virtual-socket';
import { epochMs, outside, real, world } from './world';

export type Request =
  | { readonly kind: 'connect'; readonly bytes: Buffer }
  | { readonly kind: 'statement'; readonly name: string; readonly bytes: Buffer }
  | { readonly kind: 'end' };

/** Where the server has stopped: after the request, before its `Sync`, or in `pg_sleep`. */
type Progress = 'ready' | 'executed' | { readonly sleep: Notice };

interface RunningRequest {
  readonly label: string;
  /** The virtual time that it has yet to take. */
  durationMs: number;
  readonly reply: Buffer[];
  /** Its command tag or error, for the trace. */
  result: string;
  /** Whether the server is still answering the statement that sets the time. */
  isSettingTime: boolean;
  /** Whether its `Sync` is held back. */
  keepsLocks: boolean;
}

/** A real connection to PostgreSQL. It runs one request at a time, while virtual time stands still. */
export class Backend {
  listensTo: string | undefined;
  /** Whether its statement waits for a lock. Virtual time goes on meanwhile. */
  isBlocked = false;
  private connection: Socket | undefined;
  private pid: number | undefined;
  private isInTransaction = false;
  private readonly queue: Request[] = [];
  private running: RunningRequest | undefined;
  private progress: Promise<Progress> | undefined;
  private onProgress: (progress: Progress) => void = () => undefined;
  private uncommittedNotifications: Notice[] = [];

  constructor(
    private readonly network: Network,
    readonly socket: VirtualSocket,
  ) {}

  receive(request: Request): Promise<void> {
    this.queue.push(request);
    return this.runNext();
  }

  sendNotification(channel: string, payload: string, afterMs: number): void {
    this.socket.reply(encode(fromServer.notification, `\0\0\0\0${channel}\0${payload}\0`), afterMs);
  }

  destroy(): void {
    this.connection?.removeAllListeners('close');
    this.connection?.destroy();
  }

  /**
   * Waits in real time until the server has stopped, and schedules what follows.
   *
   * @returns false if the statement waits for a lock
   */
  async awaitProgress(): Promise<boolean> {
    const running = this.running!;
    const progress = await this.progressOrLock();
    if (!progress && !this.isBlocked) {
      world.note(`${this.socket.owner.name} ${running.label} waits for a lock`);
    }
    this.isBlocked = !progress;
    if (progress === 'ready') {
      this.finish(running);
    } else if (progress === 'executed') {
      world.schedule(world.now + running.durationMs, outside, () => {
        running.durationMs = 0;
        running.keepsLocks = false;
        return this.send(encode(fromClient.sync));
      });
    } else if (progress) {
      this.expectProgress();
      const { message: id, detail: seconds } = progress.sleep;
      world.schedule(world.now + Number(seconds) * 1_000, outside, () => this.endSleep(id));
    }
    return !this.isBlocked;
  }

  private async runNext(): Promise<void> {
    const request = this.running ? undefined : this.queue.shift();
    if (!request) {
      return;
    }
    if (request.kind === 'end') {
      return this.close();
    }
    const label = request.kind === 'connect' ? 'connect' : labelOf(request.name);
    const durationMs = this.network.durationMs(label);
    // A claim keeps its locks until its Sync. Claims that start meanwhile skip its rows, as they do in production.
    const keepsLocks = /^deliveries_(claim|heads)/.test(label) && world.nextEventAt < world.now + durationMs;
    const isSettingTime = request.kind === 'statement';
    this.running = { label, durationMs, reply: [], result: '', isSettingTime, keepsLocks };
    this.network.statements.push({ at: world.now, label });
    if (request.kind === 'connect') {
      this.connection = connect({ ...this.network.server.address, noDelay: true });
      this.connection.on(
        'data',
        splitMessages((message) => this.read(message)),
      );
      this.connection.on('close', () => this.checkConnection());
      return this.send(request.bytes);
    }
    this.listensTo = /^LISTEN "(.*)"/.exec(request.name)?.[1] ?? this.listensTo;
    const messages = keepsLocks ? [request.bytes.subarray(0, -headerBytes), encode(fromClient.flush)] : [request.bytes];
    return this.send(Buffer.concat([this.setTimeMessage(), ...messages]));
  }

  private setTimeMessage(): Buffer {
    const microseconds = String(Math.floor((world.now % 1) * 1_000)).padStart(3, '0');
    const time = new real.Date(epochMs + Math.floor(world.now)).toISOString().replace('Z', `${microseconds}Z`);
    const setBegin = this.isInTransaction ? '' : `; SET sim.began = '${time}'`;
    return encode(fromClient.query, `SET sim.now = '${time}'${setBegin}\0`);
  }

  private async send(bytes: Buffer): Promise<void> {
    this.expectProgress();
    this.checkConnection();
    this.connection!.write(bytes);
    await this.awaitProgress();
    await this.network.resumeBlocked();
  }

  /** Ends the simulation if a request can't get its reply, because it would wait for ever. */
  private checkConnection(): void {
    if (this.progress && this.connection?.destroyed) {
      throw new Error(`PostgreSQL closed the connection of ${this.socket.owner.name} during ${this.running?.label}.`);
    }
  }

  private expectProgress(): void {
    this.progress = new Promise((resolve) => (this.onProgress = resolve));
  }

  private read(message: Buffer): void {
    const { running } = this;
    const type = typeOf(message);
    if (!running) {
      // The server has ended an idle connection.
      return this.socket.reply(message, 0);
    }
    if (running.isSettingTime) {
      running.isSettingTime = type !== fromServer.ready;
      return;
    }
    const notice = type === fromServer.notice || type === fromServer.error ? noticeOf(message) : undefined;
    if (notice?.code === noticeCodes.notify) {
      this.uncommittedNotifications.push(notice);
      return;
    }
    if (notice?.code === noticeCodes.sleep) {
      return this.onProgress({ sleep: notice });
    }
    running.reply.push(message);
    if (type === fromServer.backendKey) {
      this.pid = message.readInt32BE(headerBytes);
    } else if (type === fromServer.ready) {
      this.isInTransaction = message.toString('latin1', headerBytes) !== 'I';
      this.onProgress('ready');
    } else if (type === fromServer.commandComplete || type === fromServer.error) {
      running.result = notice ? `${notice.code} ${notice.message}` : textAt(message, headerBytes);
      if (notice || running.result === 'ROLLBACK') {
        this.uncommittedNotifications = [];
      }
      if (running.keepsLocks) {
        this.onProgress('executed');
      }
    }
  }

  /** Resolves to undefined as soon as the statement is seen waiting for a lock. */
  private async progressOrLock(): Promise<Progress | undefined> {
    const progress = this.progress!;
    const othersHaveLocks = [...this.network.backends].some(
      (other) => other !== this && (other.isInTransaction || other.progress !== undefined),
    );
    if (!othersHaveLocks || this.pid === undefined) {
      return progress;
    }
    for (let waitMs = this.isBlocked ? 0 : 4; ; waitMs = Math.min(50, 2 * waitMs + 1)) {
      const result = waitMs > 0 ? await withinRealTime(waitMs, progress) : undefined;
      if (result) {
        return result;
      }
      const { rowCount } = await this.network.control.query('SELECT unnest(pg_blocking_pids($1))', [this.pid]);
      if (rowCount) {
        return undefined;
      }
    }
  }

  private async endSleep(id: string): Promise<void> {
    await this.network.control.query(`SELECT setval('public.ended_sleep', $1)`, [id]);
    await this.awaitProgress();
    await this.network.resumeBlocked();
  }

  private finish({ label, result, reply, durationMs }: RunningRequest): void {
    this.progress = undefined;
    world.note(`${this.socket.owner.name} ${label}: ${result}`);
    this.socket.reply(Buffer.concat(reply), durationMs);
    world.schedule(world.now + durationMs, outside, () => {
      this.running = undefined;
      return this.runNext();
    });
    if (!this.isInTransaction) {
      for (const notification of this.uncommittedNotifications.splice(0)) {
        this.network.notify(notification, durationMs);
      }
    }
  }

  private async close(): Promise<void> {
    this.network.backends.delete(this);
    if (this.connection && !this.connection.closed) {
      // The server closes the socket after it has released the connection's locks.
      this.connection.write(encode(fromClient.terminate));
      await once(this.connection, 'close');
    }
    this.socket.closeFromServer();
    await this.network.resumeBlocked();
  }
}

function labelOf(nameOrText: string): string {
  const recordingFunction = /\w+\.(record\w*|webhook_publish\w*)/.exec(nameOrText)?.[1];
  const firstWords = nameOrText
    .trim()
    .replaceAll(/\s+/g, ' ')
    .replace(/[\d'].*/, '');
  return recordingFunction ?? firstWords.slice(0, 48);
}

async function withinRealTime<T>(ms: number, work: Promise<T>): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<undefined>((resolve) => (timer = real.setTimeout(resolve, ms, undefined)));
  try {
    return await Promise.race([work, timeout]);
  } finally {
    real.clearTimeout(timer);
  }
}
