// The parts of PostgreSQL's wire protocol that the driver reads and writes.

export const fromClient = { startup: '\0', parse: 'P', bind: 'B', query: 'Q', sync: 'S', flush: 'H', terminate: 'X' };

export const fromServer = {
  backendKey: 'K',
  commandComplete: 'C',
  error: 'E',
  notice: 'N',
  notification: 'A',
  ready: 'Z',
};

/** The length of a message's type and size. */
export const headerBytes = 5;

export function encode(type: string, body = ''): Buffer {
  const message = Buffer.concat([Buffer.from(type), Buffer.alloc(4), Buffer.from(body)]);
  message.writeInt32BE(message.length - 1, 1);
  return message;
}

export const typeOf = (message: Buffer): string => message.toString('latin1', 0, 1);

/** Reads the text that starts at `offset` and ends with a zero byte. */
export const textAt = (message: Buffer, offset: number): string =>
  message.toString('utf8', offset, message.indexOf(0, offset));

export interface Notice {
  readonly code: string;
  readonly message: string;
  readonly detail: string;
}

/** Reads an error or a notice. */
export function noticeOf(message: Buffer): Notice {
  const fields = message.toString('utf8', headerBytes).split('\0');
  const field = (letter: string): string => fields.find((each) => each.startsWith(letter))?.slice(1) ?? '';
  return { code: field('C'), message: field('M'), detail: field('D') };
}

/** Returns a listener for a socket's data that calls `onMessage` with each whole message. */
export function splitMessages(onMessage: (message: Buffer) => void): (data: Buffer) => void {
  let rest: Buffer = Buffer.alloc(0);
  return (data) => {
    rest = rest.length > 0 ? Buffer.concat([rest, data]) : data;
    while (rest.length >= headerBytes && rest.length > rest.readInt32BE(1)) {
      const length = rest.readInt32BE(1) + 1;
      onMessage(rest.subarray(0, length));
      rest = rest.subarray(length);
    }
  };
}
