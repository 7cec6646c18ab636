import { once } from 'node:events';
import { createServer, type AddressInfo, Socket } from 'node:net';
import { replyText } from '../../support/servers/relay';

/** The steps of an SMTP session in order; `dot` is the end of the message. */
export const steps = ['greeting', 'EHLO', 'STARTTLS', 'AUTH', 'MAIL', 'RCPT', 'DATA', 'dot'] as const;
export type Step = (typeof steps)[number];

/** The relay's faulty behaviour at a step: a reply with this code, a whole reply, or something worse. */
export type Behaviour = number | `${number}${string}` | 'silence' | 'reset' | 'close';

export interface RawRelay {
  readonly port: number;
  /** Completely received messages, including rejected ones. */
  readonly messages: readonly string[];
  /** Messages that got the reply 250. */
  readonly accepted: readonly string[];
  /** The first word of each command. */
  readonly commands: readonly string[];
  /** Recipients from `RCPT TO`. */
  readonly recipients: readonly string[];
  /** Total number of sessions. */
  readonly opened: number;
  /** Number of open sessions. */
  readonly sessions: number;
  /** The behaviour at each step; can be changed while the relay runs. */
  readonly behaviours: Map<Step, Behaviour>;
  /** Sends the reply that was held back, in every session. */
  answer(line: string): void;
  close(): Promise<void>;
}

const good: Readonly<Record<Step, string>> = {
  greeting: '220 relay ready',
  EHLO: '250-relay\r\n250 AUTH PLAIN',
  STARTTLS: '502 no such thing',
  AUTH: '235 welcome',
  MAIL: '250 ok',
  RCPT: '250 ok',
  DATA: '354 go on',
  dot: '250 taken',
};

/** An SMTP server that misbehaves at the given steps. Doesn't support STARTTLS. */
export async function startRawRelay(behaviours: Partial<Record<Step, Behaviour>> = {}): Promise<RawRelay> {
  const sockets = new Set<Socket>();
  let opened = 0;
  const messages: string[] = [];
  const accepted: string[] = [];
  const commands: string[] = [];
  const recipients: string[] = [];
  const wanted = new Map(Object.entries(behaviours) as [Step, Behaviour][]);

  const act = (socket: Socket, step: Step): void => {
    const behaviour = wanted.get(step);
    if (behaviour === undefined) socket.write(`${good[step]}\r\n`);
    else if (typeof behaviour === 'number') socket.write(`${behaviour} ${replyText}\r\n`);
    else if (behaviour === 'reset') socket.resetAndDestroy();
    else if (behaviour === 'close') socket.end();
    else if (behaviour !== 'silence') socket.write(`${behaviour}\r\n`);
  };

  const server = createServer((socket) => {
    sockets.add(socket);
    opened += 1;
    socket.on('close', () => void sockets.delete(socket));
    socket.on('error', () => undefined);
    let pending = '';
    let message: string[] | undefined;
    const line = (text: string): void => {
      if (message) {
        if (text !== '.') return void message.push(text);
        messages.push(message.join('\r\n'));
        if (!wanted.has('dot')) accepted.push(messages.at(-1)!);
        message = undefined;
        return act(socket, 'dot');
      }
      const command = text.split(' ')[0]!.toUpperCase();
      commands.push(command);
      if (command === 'RCPT') recipients.push(/<(.*)>/.exec(text)![1]!);
      if (command === 'QUIT') return void socket.end('221 bye\r\n');
      if (command === 'RSET') return void socket.write('250 ok\r\n');
      const step = command === 'HELO' ? 'EHLO' : (command as Step);
      if (step === 'DATA' && !wanted.has('DATA')) message = [];
      return act(socket, step);
    };
    socket.setEncoding('utf8').on('data', (chunk: string) => {
      pending += chunk;
      const lines = pending.split('\r\n');
      pending = lines.pop()!;
      for (const each of lines) line(each);
    });
    act(socket, 'greeting');
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    messages,
    accepted,
    commands,
    recipients,
    get opened() {
      return opened;
    },
    get sessions() {
      return sockets.size;
    },
    behaviours: wanted,
    answer: (line) => {
      for (const socket of sockets) socket.write(`${line}\r\n`);
    },
    close: async () => {
      for (const socket of sockets) socket.destroy();
      server.close();
      await once(server, 'close');
    },
  };
}

/** Makes nodemailer wait `ms` for a reply instead of ten minutes. Returns the function that undoes that. */
export function shortenReplyTimeout(ms: number): () => void {
  // oxlint-disable-next-line typescript/unbound-method
  const { setTimeout } = Socket.prototype;
  const spy = jest.spyOn(Socket.prototype, 'setTimeout').mockImplementation(function (this: Socket, given, callback) {
    return setTimeout.call(this, given === 600_000 ? ms : given, callback);
  });
  return () => spy.mockRestore();
}
