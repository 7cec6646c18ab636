import { EventEmitter } from 'node:events';
import type { PoolClient } from 'pg';

/** What to do on each reply of the server. */
export interface ReplyListener {
  /**
   * A statement has succeeded.
   *
   * @param tag such as `COMMIT` or `DISCARD ALL`. The COMMIT of an aborted transaction has `ROLLBACK`
   */
  readonly onCommand?: (tag: string) => void;
  /**
   * A statement has failed.
   *
   * @param code its SQLSTATE
   */
  readonly onError?: (code: string | undefined) => void;
  /**
   * The server has finished a query.
   *
   * @param isIdle no transaction is open
   */
  readonly onReady?: (isIdle: boolean) => void;
  readonly onClose?: () => void;
  /** Calls `onCommand` before that of all earlier listeners. */
  readonly goesFirst?: boolean;
}

/**
 * Reads the server's replies on a connection of `pg`, whoever has sent the statement. That takes the private
 * `connection` of the client, because its public API reports a result only to the sender.
 *
 * @returns the function that ends this; undefined unless it is the JavaScript client of `pg`
 */
export function listenToReplies(client: PoolClient | undefined, listener: ReplyListener): (() => void) | undefined {
  const connection = (client as { connection?: unknown } | undefined)?.connection;
  if (!(connection instanceof EventEmitter)) return undefined;
  const { onCommand, onError, onReady, onClose, goesFirst } = listener;
  const events = Object.entries({
    commandComplete: onCommand && (({ text }: { text: string }) => onCommand(text)),
    errorMessage: onError && (({ code }: { code?: string }) => onError(code)),
    readyForQuery: onReady && (({ status }: { status: string }) => onReady(status === 'I')),
    end: onClose,
  });
  for (const [name, call] of events) {
    if (call && goesFirst && name === 'commandComplete') connection.prependListener(name, call);
    else if (call) connection.on(name, call);
  }
  return () => {
    for (const [name, call] of events) if (call) connection.off(name, call);
  };
}
