import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { callbackify } from 'node:util';
import { simpleParser } from 'mailparser';
import { SMTPServer } from 'smtp-server';

/** A message as a mail client shows it. */
export interface Mail {
  readonly to: string;
  readonly subject: string;
  readonly messageId: string;
  /** By lowercase name. */
  readonly headers: ReadonlyMap<string, string>;
  readonly text: string;
  readonly html: string;
  readonly attachments: readonly { readonly filename?: string; readonly content: Buffer }[];
}

/** An accepted message, in the order of arrival. */
export interface MailArrival extends Mail {
  readonly arrivedAt: number;
}

/**
 * How to respond to a message. Undefined accepts it if the sender is still connected. `kept` accepts it even if the
 * sender has disconnected; real relays do either. A number rejects it with that code.
 */
export type MailAnswer = number | 'kept' | undefined;

/** The text sent with a rejection. It must not be stored anywhere. */
export const refusalText = '5.7.99 canary text of a reply';

/** A local SMTP server that stores received messages. */
export interface MailSink {
  readonly url: string;
  readonly arrivals: readonly MailArrival[];
  /** The messages accepted for a mailbox. */
  at(address: string): MailArrival[];
  /** Sets how to respond to the following messages. By default, all are accepted. */
  behave(behaviour: (mail: Mail) => Promise<MailAnswer | void> | MailAnswer | void): void;
  close(): Promise<void>;
}

export async function startMailSink(): Promise<MailSink> {
  const arrivals: MailArrival[] = [];
  const open = new Set<string>();
  let behaviour: Parameters<MailSink['behave']>[0] = () => undefined;

  const take = async (source: string, to: string, session: string): Promise<void> => {
    const mail = await readMail(source, to);
    const answer = await behaviour(mail);
    if (typeof answer === 'number') throw Object.assign(new Error(refusalText), { responseCode: answer });
    if (answer === 'kept' || open.has(session)) arrivals.push({ ...mail, arrivedAt: performance.now() });
  };
  const server = new SMTPServer({
    authOptional: true,
    disabledCommands: ['AUTH', 'STARTTLS'],
    disableReverseLookup: true,
    onConnect: ({ id }, done) => {
      open.add(id);
      done();
    },
    onClose: ({ id }) => void open.delete(id),
    onData: (stream, { id, envelope }, done) => {
      const taken = text(stream).then((source) =>
        Promise.all(envelope.rcptTo.map(({ address }) => take(source, address, id))),
      );
      callbackify(() => taken)((error) => (error ? done(error) : done(null, 'taken')));
    },
  });
  // The sender may have been killed while sending a message.
  server.on('error', () => undefined);
  server.listen(0, '127.0.0.1');
  await once(server.server, 'listening');
  return {
    url: `smtp://127.0.0.1:${(server.server.address() as AddressInfo).port}`,
    arrivals,
    at: (address) => arrivals.filter(({ to }) => to === address),
    behave: (next) => void (behaviour = next),
    close: () => new Promise((resolve) => server.close(() => resolve())),
  };
}

/** @param to from the envelope */
async function readMail(source: string, to: string): Promise<Mail> {
  const asSent = { skipHtmlToText: true, skipTextToHtml: true, skipTextLinks: true, skipImageLinks: true };
  const parsed = await simpleParser(source, asSent);
  const { headerLines, subject = '', messageId = '', text: plain = '', html } = parsed;
  const attachments = parsed.attachments.map(({ filename, content }) => ({ filename, content }));
  const headers = headerLines.map(
    ({ key, line }) =>
      [
        key,
        line
          .slice(key.length + 1)
          .replaceAll(/\s+/g, ' ')
          .trim(),
      ] as const,
  );
  return { to, subject, messageId, headers: new Map(headers), text: plain, html: html || '', attachments };
}
