import { createServer, type Server, type Socket } from 'node:net';
import { cancelRequest, encryptionRequests, fatal, greeting, isIdleAfter, messagesOf, query, sync } from './wire';

/** Sends messages of the wire protocol to the only backend, and returns its answers. */
export type Backend = (messages: Buffer) => Promise<Buffer>;

/** Query, Sync and Flush: the client now waits for an answer. */
const endsBatch = new Set(['Q', 'S', 'H']);

/** PGlite would wait for the rows in an endless loop. */
const copyIn = /\bCOPY\s[^;]*\bFROM\s+STDIN\b/i;

/**
 * Lets many clients share one backend, like PgBouncer in transaction mode with one server connection: a client keeps
 * the backend until its transaction ends.
 */
export class SingleBackendPooler {
  readonly server: Server = createServer({ noDelay: true }, (socket) => void this.serve(socket));
  /** Resolves when the last client in the line has released the backend. */
  private line = Promise.resolve();
  private readonly sockets = new Set<Socket>();
  private waiting = 0;
  private lastUser: object | undefined;

  /**
   * @param idleLimit how long a client may idle in a transaction while others wait, in ms. A frozen client would block
   *   them all
   */
  constructor(
    private readonly backend: Backend,
    private readonly serverVersion: string,
    private readonly idleLimit = 5_000,
  ) {}

  /** Runs a statement between the transactions of the clients. */
  async run(sql: string): Promise<void> {
    const release = await this.take(this);
    await this.backend(query(sql)).finally(release);
  }

  /** Disconnects all clients. Resolves when their transactions are rolled back. */
  async close(): Promise<void> {
    this.server.close();
    for (const socket of this.sockets) socket.destroy();
    await this.take(this);
  }

  private async serve(socket: Socket): Promise<void> {
    const batch: Buffer[] = [];
    let release: (() => void) | undefined;
    let idle: NodeJS.Timeout | undefined;
    this.sockets.add(socket.on('error', () => undefined));
    try {
      for await (const { type, bytes } of messagesOf(socket)) {
        if (type === 'X') return;
        if ((type === 'Q' || type === 'P') && copyIn.test(bytes.toString('utf8', 5))) {
          // 0A000: feature_not_supported
          return void socket.write(fatal('0A000', 'PGlite does not support COPY FROM STDIN. Use INSERT'));
        }
        if (type === undefined) this.greet(socket, bytes.readInt32BE(4));
        else batch.push(bytes);
        if (type === undefined || !endsBatch.has(type)) continue;
        clearInterval(idle);
        release ??= await this.take(socket);
        const answer = await this.backend(Buffer.concat(batch.splice(0)));
        socket.write(answer);
        if (isIdleAfter(answer)) {
          release();
          release = undefined;
        } else {
          idle = setInterval(() => this.waiting > 0 && this.drop(socket), this.idleLimit);
        }
      }
    } finally {
      clearInterval(idle);
      this.sockets.delete(socket.destroy());
      if (release) await this.backend(Buffer.concat([sync, query('ROLLBACK')])).finally(release);
    }
  }

  private greet(socket: Socket, request: number): void {
    if (encryptionRequests.includes(request)) socket.write('N');
    else if (request === cancelRequest) socket.destroy();
    else socket.write(greeting(this.serverVersion));
  }

  private drop(socket: Socket): void {
    const seconds = this.idleLimit / 1_000;
    // 25P03: idle_in_transaction_session_timeout
    socket.write(fatal('25P03', `PGlite runs one transaction at a time, and this one was idle for ${seconds} s`));
    socket.destroy();
  }

  /**
   * Waits for the backend.
   *
   * @returns the function that releases it
   */
  private async take(user: object): Promise<() => void> {
    const before = this.line;
    let release!: () => void;
    this.line = new Promise((resolve) => (release = resolve));
    this.waiting += 1;
    await before;
    this.waiting -= 1;
    // A `SET` in psql must not change the application's session.
    if (user !== this.lastUser) await this.backend(query('RESET ALL'));
    this.lastUser = user;
    return release;
  }
}
