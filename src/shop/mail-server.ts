import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { callbackify } from 'node:util';
import { SMTPServer } from 'smtp-server';

/** Takes an email for one recipient. If it throws, the server refuses the email, and the sender retries it. */
export type MailListener = (to: string, source: Buffer) => Promise<void> | void;

/** An SMTP server on this machine that forwards nothing. */
export class MailServer {
  private readonly listeners: MailListener[] = [];
  private readonly server = new SMTPServer({
    authOptional: true,
    disabledCommands: ['AUTH', 'STARTTLS'],
    disableReverseLookup: true,
    onData: (stream, { envelope }, done) => {
      const receive = async (): Promise<void> => {
        const source = await buffer(stream);
        for (const { address } of envelope.rcptTo) {
          for (const listener of this.listeners) await listener(address, source);
        }
      };
      callbackify(receive)((error) => done(error));
    },
  });

  static async start(): Promise<MailServer> {
    const mail = new MailServer();
    // The sender may have been killed while it was sending.
    mail.server.on('error', () => undefined);
    mail.server.listen(0, '127.0.0.1');
    await once(mail.server.server, 'listening');
    return mail;
  }

  get url(): string {
    return `smtp://127.0.0.1:${(this.server.server.address() as AddressInfo).port}`;
  }

  /** Calls the listener for each email, before the server accepts it. */
  onMail(listener: MailListener): void {
    this.listeners.push(listener);
  }

  close(): Promise<void> {
    return new Promise((resolve) => this.server.close(() => resolve()));
  }
}
