import { AsyncResource } from 'node:async_hooks';
import { EventEmitter } from 'node:events';
import { Backend, type Request } from './backend';
import type { Network } from './network';
import { fromClient, headerBytes, textAt, typeOf } from './protocol';
import { renameTimeouts } from './server-timeouts';
import { outside, world } from './world';

const connectMs = 2;

/**
 * The socket that `pg` gets. It carries whole requests to a {@link Backend}, and replies back, with the network's
 * latency.
 */
export class VirtualSocket extends EventEmitter {
  writable = true;
  readonly owner = world.current;
  private readonly context = new AsyncResource('VirtualSocket');
  private readonly backend: Backend;
  /** The messages of a request that is not complete yet. */
  private readonly written: Buffer[] = [];
  private statementName = '';
  private lastRequestAt = 0;
  private lastReplyAt = 0;
  private isClosed = false;

  constructor(private readonly network: Network) {
    super();
    this.backend = new Backend(network, this);
  }

  setNoDelay(): void {}
  setKeepAlive(): void {}
  ref(): void {}
  unref(): void {}
  cork(): void {}
  uncork(): void {}

  connect(): void {
    this.network.backends.add(this.backend);
    this.toClient(() => this.emit('connect'), connectMs);
  }

  write(message: Buffer, onWritten?: () => void): boolean {
    const type = typeOf(message);
    if (type === fromClient.terminate) {
      queueMicrotask(() => onWritten?.());
      return true;
    }
    const hasSql = type === fromClient.parse || type === fromClient.query;
    this.written.push(hasSql ? renameTimeouts(message) : message);
    if (type === fromClient.parse) {
      this.statementName = textAt(message, headerBytes) || textAt(message, headerBytes + 1);
    } else if (type === fromClient.bind) {
      this.statementName = textAt(message, headerBytes + 1) || this.statementName;
    } else if (type === fromClient.query) {
      this.statementName = textAt(message, headerBytes);
    }
    if (type === fromClient.startup) {
      this.toServer({ kind: 'connect', bytes: this.takeWritten() });
    } else if (type === fromClient.query || type === fromClient.sync) {
      this.toServer({ kind: 'statement', name: this.statementName, bytes: this.takeWritten() });
    }
    return true;
  }

  end(): void {
    if (this.writable) {
      this.toServer({ kind: 'end' });
    }
    this.writable = false;
  }

  destroy(error?: Error): void {
    if (this.isClosed) {
      return;
    }
    this.end();
    this.isClosed = true;
    world.schedule(world.now, this.owner, () =>
      this.context.runInAsyncScope(() => {
        if (error) {
          this.emit('error', error);
        }
        this.emit('close');
      }),
    );
  }

  /** Passes bytes from the server to `pg`. */
  reply(bytes: Buffer, afterMs: number): void {
    this.toClient(() => this.emit('data', bytes), afterMs);
  }

  closeFromServer(): void {
    this.toClient(() => {
      this.isClosed = true;
      this.emit('end');
      this.emit('close');
    }, 0);
  }

  private takeWritten(): Buffer {
    return Buffer.concat(this.written.splice(0));
  }

  private toServer(request: Request): void {
    this.lastRequestAt = Math.max(this.lastRequestAt, world.now + this.network.latencyMs());
    world.schedule(this.lastRequestAt, outside, () => this.backend.receive(request));
  }

  private toClient(emit: () => void, afterMs: number): void {
    this.lastReplyAt = Math.max(this.lastReplyAt, world.now + afterMs + this.network.latencyMs());
    world.schedule(this.lastReplyAt, this.owner, () => {
      if (!this.isClosed) {
        this.context.runInAsyncScope(emit);
      }
    });
  }
}
