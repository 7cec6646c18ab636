import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, type ClientConfig, escapeIdentifier } from 'pg';
import { DeliveriesLogger } from '../../../../options/src';
import { destroySocket, OwnClient } from '../connections/own-client';
import { ownTypes } from '../connections/type-parsers';
import { codeOf } from '../connections/connection-errors';
import { refusalOf } from '../connections/connection-refusals';
import { resolveWithPg } from '../connections/connection-url';
import { passwordProblemOf } from '../connections/missing-password';
import { type Obstacle, obstacleInWords } from '../connections/obstacles';
import { disableIdleTimeoutSql } from '../connections/own-database';
import { tlsProblemOf, tlsProblems } from '../connections/tls-errors';
import { decodeNotification, encodeNotification, type Notification } from './notification';

/**
 * The state of the connection on which a process runs LISTEN:
 *
 * - `connecting`: not connected yet, or the connection was lost; polls find due deliveries
 * - `listening`: the process receives its own notifications
 * - `deaf`: connected, but no notifications arrive, as behind a pooler in transaction mode; polls find due deliveries
 *
 * @internal
 */
export type ListenState = 'connecting' | 'listening' | 'deaf';

/** The settings of the connection for LISTEN. */
export interface ListenConfig extends ClientConfig {
  /**
   * The option `listen.connection` without the TLS settings that it has inherited, for a server to which they don't
   * apply.
   */
  readonly withoutInheritedTls?: ClientConfig;
}

/** The intervals and timeouts of a {@link Listener}, in ms. Tests use shorter ones. */
export interface ListenerPace {
  /**
   * The time between two pings. A dead connection is replaced after at most this time plus {@link timeoutMs} and
   * {@link maxReconnectDelayMs}.
   */
  readonly pingIntervalMs: number;
  /** Timeout for connecting, for a query, and for the arrival of a ping. */
  readonly timeoutMs: number;
  /** How much longer connecting may take, for a database that must wake up first. Default: 0. */
  readonly wakeUpTimeMs?: number;
  /** Maximum time between attempts to connect. */
  readonly maxReconnectDelayMs: number;
  /** Time until the next attempt after a connection that received no notifications. */
  readonly deafRetryDelayMs: number;
}

/** The default intervals and timeouts of the connection for LISTEN. */
export const listenerPace: ListenerPace = {
  pingIntervalMs: 15_000,
  timeoutMs: 5_000,
  maxReconnectDelayMs: 3_000,
  deafRetryDelayMs: 30_000,
};

/** How long a connection may take to close before its socket is destroyed. */
const closeTimeoutMs = 500;

/**
 * Receives the notifications of other processes on its own connection. A connection can die silently (a firewall
 * dropped it, a machine vanished), and a pooler can swallow notifications. The listener therefore sends itself pings,
 * and only counts as listening if they arrive.
 */
export class Listener {
  private readonly logger = new DeliveriesLogger();
  private currentState: ListenState = 'connecting';
  /** The current connection for `LISTEN`. Events of any other connection are outdated, and ignored. */
  private client: Client | undefined;
  /** The timer of the next ping or the next attempt to connect. */
  private timer: NodeJS.Timeout | undefined;
  /** Called with the number of each of this listener's pings that arrives. */
  private onPing: ((ping: number) => void) | undefined;
  /** Aborts the wait for the current ping. */
  private pingController: AbortController | undefined;
  /** How many pings were sent, which numbers them. */
  private pingCount = 0;
  /** Whether the connection goes through a pooler, which may hand its session to the application. */
  private isPooled = false;
  /** Whether the inherited TLS settings have turned out not to apply to the listener's server. */
  private dropsInheritedTls = false;
  private stopped = false;
  /** Whether a warning has been logged since LISTEN last worked. */
  private hasWarnedOfOutage = false;
  /** Called with the warning when the connection is lost or receives nothing. */
  onTrouble: ((warning: string) => void) | undefined;

  constructor(
    /** Called for each attempt to connect, because a certificate file may have appeared or changed since the last. */
    private readonly readConfig: () => ListenConfig,
    private readonly channel: string,
    /** The sender's id in this listener's pings. */
    private readonly senderId: string,
    /** Runs NOTIFY on another connection. */
    private readonly notify: (payload: string) => Promise<unknown>,
    private readonly onNotification: (notification: Notification) => void,
    /** Called when listening starts. Earlier notifications were missed, so anything may be due. */
    private readonly onListening: () => void,
    private readonly pace: ListenerPace = listenerPace,
  ) {}

  get state(): ListenState {
    return this.currentState;
  }

  /** Connects and listens in the background, and reconnects until {@link stop} is called. */
  start(): void {
    void this.listen();
  }

  /** Closes the connection, and stops reconnecting. */
  async stop(): Promise<void> {
    this.stopped = true;
    clearTimeout(this.timer);
    await this.disconnect();
  }

  /** Opens a new connection, runs LISTEN on it, and sends the first ping. */
  private async listen(): Promise<void> {
    const config = this.readConfig();
    const client: Client = new OwnClient({
      keepAlive: true,
      keepAliveInitialDelayMillis: 10_000,
      application_name: 'nest-deliveries listen',
      ...(this.dropsInheritedTls ? config.withoutInheritedTls : config),
      types: ownTypes,
      connectionTimeoutMillis: this.pace.timeoutMs + (this.pace.wakeUpTimeMs ?? 0),
      query_timeout: this.pace.timeoutMs,
    });
    this.client = client;
    // An idle connection ends with an `error` and an `end` event, or with `end` alone. The second event is ignored,
    // since `this.client` has changed by then.
    client.on('error', (error) => this.handleError(client, error));
    client.on('end', () => this.handleLostConnection(client, 'connection ended'));
    client.on('notification', ({ payload }) => this.handleNotification(decodeNotification(payload)));
    try {
      await client.connect();
      // Pings are sent on another connection, so this one is always idle.
      const { rows } = await client.query<{ timeout: string | null }>(
        `SELECT ${disableIdleTimeoutSql(client)} AS timeout`,
      );
      this.isPooled = rows[0]!.timeout === null;
      await client.query(`LISTEN ${escapeIdentifier(this.channel)}`);
      await this.ping(client);
    } catch (error) {
      this.handleError(client, error);
    }
  }

  /**
   * Sends a notification on another connection and waits until it arrives. Sending it on this connection would prove
   * nothing: a pooler passes on the notifications of the same transaction, but not those of others.
   */
  private async ping(client: Client): Promise<void> {
    const result = await this.sendPingAndWait();
    const hasArrived = result === 'arrived';
    if (this.client !== client) return;
    if (hasArrived) this.markListening();
    if (!hasArrived || this.isPooled) {
      // Find out whether the connection is dead, or only receives no notifications. Behind a pooler, this also restarts
      // the session's idle_session_timeout.
      await client.query('SELECT 1');
      if (this.client !== client) return;
      if (result === 'lost') return this.markDeaf(client);
      // A ping that could not be sent says nothing about this connection.
    }
    this.timer = setTimeout(() => {
      this.ping(client).catch((error: unknown) => this.handleLostConnection(client, codeOf(error)));
    }, this.pace.pingIntervalMs);
  }

  /** Sends one ping, and waits for it. It is `lost` if it doesn't arrive in time, and `unknown` after an error or abort. */
  private async sendPingAndWait(): Promise<'arrived' | 'lost' | 'unknown'> {
    this.pingCount += 1;
    const ping = this.pingCount;
    const controller = new AbortController();
    this.pingController = controller;
    const echo = new Promise<'arrived'>((resolve) => {
      this.onPing = (number) => number === ping && resolve('arrived');
    });
    const timeout = sleep(this.pace.timeoutMs, 'lost' as const, { signal: controller.signal }).catch(
      () => 'unknown' as const,
    );
    try {
      await Promise.race([this.notify(encodeNotification({ from: this.senderId, probe: ping })), timeout]);
      return await Promise.race([echo, timeout]);
    } catch {
      return 'unknown';
    } finally {
      controller.abort();
    }
  }

  /** Passes on a notification of due work, or counts one of this listener's pings as arrived. */
  private handleNotification(notification: Notification): void {
    if (!('probe' in notification)) this.onNotification(notification);
    else if (notification.from === this.senderId) this.onPing?.(notification.probe);
  }

  /** Enters the state `listening`, and makes the workers check for what they have missed. */
  private markListening(): void {
    if (this.currentState === 'listening') return;
    this.currentState = 'listening';
    if (this.hasWarnedOfOutage) {
      this.logger.log('LISTEN works again: deliveries of other processes are sent without waiting for a poll.');
    }
    this.hasWarnedOfOutage = false;
    this.onListening();
  }

  /** Handles an error of the connection. If inherited TLS settings caused it, it reconnects without them at once. */
  private handleError(client: Client, error: unknown): void {
    if (this.client !== client || this.stopped) return;
    const tls = tlsProblemOf(error);
    const withoutInheritedTls = tls && !this.dropsInheritedTls ? this.readConfig().withoutInheritedTls : undefined;
    if (withoutInheritedTls && mayDropInheritedTls(tls, withoutInheritedTls)) {
      this.dropsInheritedTls = true;
      void this.disconnect();
      return void this.listen();
    }
    this.handleLostConnection(client, describeError(error));
  }

  /** Warns that the connection is lost, and reconnects after a random delay. */
  private handleLostConnection(client: Client, reason: string): void {
    if (this.client !== client || this.stopped) return;
    if (this.currentState !== 'deaf') {
      this.warn(`LISTEN lost its connection (${reason}): polls find what is due until it is back.`);
    }
    this.currentState = 'connecting';
    void this.disconnect();
    this.timer = setTimeout(() => void this.listen(), this.pace.maxReconnectDelayMs * (0.3 + 0.7 * Math.random()));
  }

  /** Warns that the connection receives no notifications, closes it, and tries a new one later. */
  private markDeaf(client: Client): void {
    if (this.client !== client || this.stopped) return;
    if (this.currentState !== 'deaf') {
      this.warn(
        'LISTEN is connected and hears nothing, as behind a pooler that hands out connections by transaction: polls find what is due. ' +
          'Give it a direct connection with the option listen: { connection: { … } }, or set listen: false.',
      );
    }
    this.currentState = 'deaf';
    void this.disconnect();
    this.timer = setTimeout(() => void this.listen(), this.pace.deafRetryDelayMs);
  }

  /** Logs a warning once for each outage of LISTEN, and passes every warning to {@link onTrouble}. */
  private warn(message: string): void {
    if (!this.hasWarnedOfOutage) this.logger.warn(message);
    this.hasWarnedOfOutage = true;
    this.onTrouble?.(message);
  }

  /** Closes the current connection, by force if it doesn't close in time. */
  private async disconnect(): Promise<void> {
    const client = this.client;
    this.client = undefined;
    clearTimeout(this.timer);
    // The ping can't arrive on this connection any more, and its timer would keep the process alive.
    this.pingController?.abort();
    if (!client) return;
    client.removeAllListeners('notification');
    client.on('error', () => undefined);
    const destroyTimer = setTimeout(() => destroySocket(client), closeTimeoutMs);
    // A pooler in transaction mode may choose another session for this. PgBouncer prefers the one that was used last.
    if (this.isPooled) await client.query(`UNLISTEN ${escapeIdentifier(this.channel)}`).catch(() => undefined);
    await client.end().catch(() => undefined);
    clearTimeout(destroyTimer);
  }
}

/** Whether a TLS problem justifies connecting with the listener's own settings alone. */
function mayDropInheritedTls(problem: Obstacle | undefined, ownConfig: ClientConfig): boolean {
  // A missing file may come back.
  if (problem === tlsProblems.unreadableFile) return false;
  // A bad certificate never turns TLS off.
  return problem === tlsProblems.unsupported || Boolean(resolveWithPg(ownConfig)?.ssl);
}

/** Returns the code of a connection's error, with its explanation if the cause is a setting or a refusal. */
function describeError(error: unknown): string {
  const obstacle = tlsProblemOf(error) ?? passwordProblemOf(error);
  if (obstacle) return `${codeOf(error)}: ${obstacleInWords(obstacle)}`;
  const refusal = refusalOf(error);
  return refusal ? `${codeOf(error)}: ${refusal.reason.problem}: ${refusal.message}` : codeOf(error);
}
