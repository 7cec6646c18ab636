// The few parts of PostgreSQL's wire protocol that a pooler needs.
import type { Socket } from 'node:net';

/** Codes that a client can send instead of a protocol version. */
export const cancelRequest = 80_877_102;
export const encryptionRequests = [80_877_103, 80_877_104];

/** A client's message. Those up to the startup message have no type. */
export interface Message {
  readonly type: string | undefined;
  readonly bytes: Buffer;
}

/** In bytes, as in PostgreSQL. */
const longestStartup = 10_000;

/** Ends when the connection is closed or lost, or at the first length that the protocol doesn't allow. */
export async function* messagesOf(socket: Socket): AsyncGenerator<Message> {
  let rest = Buffer.alloc(0);
  let hasStarted = false;
  try {
    for await (const chunk of socket) {
      rest = Buffer.concat([rest, chunk as Buffer]);
      while (rest.length >= 5) {
        const size: number = hasStarted ? 1 + rest.readInt32BE(1) : rest.readInt32BE(0);
        if (hasStarted ? size < 5 : size < 8 || size > longestStartup) return;
        if (rest.length < size) break;
        const bytes = rest.subarray(0, size);
        rest = rest.subarray(size);
        yield { type: hasStarted ? bytes.toString('latin1', 0, 1) : undefined, bytes };
        hasStarted ||= !encryptionRequests.includes(bytes.readInt32BE(4));
      }
    }
  } catch {
    // The connection was reset.
  }
}

function message(type: string, body: Buffer | string): Buffer {
  const head = Buffer.alloc(5, type);
  head.writeInt32BE(4 + Buffer.byteLength(body), 1);
  return Buffer.concat([head, Buffer.from(body)]);
}

export const query = (sql: string): Buffer => message('Q', `${sql}\0`);
export const sync = message('S', '');
export const fatal = (code: string, text: string): Buffer => message('E', `SFATAL\0VFATAL\0C${code}\0M${text}\0\0`);

const readyAndIdle = message('Z', 'I');

/** Whether the answer ends with ReadyForQuery outside a transaction. */
export const isIdleAfter = (answer: Buffer): boolean => readyAndIdle.equals(answer.subarray(-readyAndIdle.length));

/**
 * Accepts any user without a password. The process id 0 is not the backend's, which tells clients that there is a
 * pooler.
 */
export function greeting(serverVersion: string): Buffer {
  const parameters = {
    server_version: serverVersion,
    server_encoding: 'UTF8',
    client_encoding: 'UTF8',
    DateStyle: 'ISO, MDY',
    integer_datetimes: 'on',
    standard_conforming_strings: 'on',
  };
  return Buffer.concat([
    message('R', Buffer.alloc(4)),
    ...Object.entries(parameters).map(([name, value]) => message('S', `${name}\0${value}\0`)),
    message('K', Buffer.alloc(8)),
    readyAndIdle,
  ]);
}
