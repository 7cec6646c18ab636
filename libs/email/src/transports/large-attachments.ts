// A queued email above 1 MiB is read only when it has one of the slots for large emails. Reading, decrypting and
// encoding it take several times its size, and many such reads at once starve the workers' connections.
import { isWorthStreaming, streamInChunks } from './chunks';
import type { MailerOptions } from '../transport';
import { plainTransports } from './mailer-rendering';

/** The members of a part of nodemailer's MIME tree that are used here. */
interface MimeNode {
  readonly content?: unknown;
  readonly childNodes?: readonly MimeNode[];
  getHeader?(name: string): unknown;
  setContent(content: unknown): unknown;
}

/** The members of a nodemailer transporter that are needed to add a plugin. */
interface Transporter {
  readonly transporter?: { readonly name?: string };
  use?(step: 'stream', plugin: (mail: { readonly message: MimeNode }, done: () => void) => void): unknown;
}

/** The large attachments of this module's emails. The application's direct calls stay as they are. */
const largeContents = new WeakSet<object>();
const transportersWithPlugin = new WeakSet<Transporter>();

/**
 * Makes nodemailer encode the large attachments of an email piece by piece. It changes the built message and not the
 * options, so the application's plugins still see Buffers.
 */
export function streamLargeAttachments(transporter: Transporter | undefined, { attachments }: MailerOptions): void {
  const large = [attachments ?? []]
    .flat()
    .map((attachment) => attachment?.content)
    .filter((content): content is Buffer => Buffer.isBuffer(content) && isWorthStreaming(content));
  if (large.length === 0 || !transporter?.use || !plainTransports.includes(transporter.transporter?.name ?? '')) return;
  for (const content of large) largeContents.add(content);
  if (transportersWithPlugin.has(transporter)) return;
  transportersWithPlugin.add(transporter);
  transporter.use('stream', ({ message }, done) => {
    replaceLargeContents(message);
    done();
  });
}

function replaceLargeContents(node: MimeNode): void {
  const { content } = node;
  // With another encoding, nodemailer looks at the bytes first.
  if (
    Buffer.isBuffer(content) &&
    largeContents.has(content) &&
    node.getHeader?.('Content-Transfer-Encoding') === 'base64'
  ) {
    node.setContent(streamInChunks(content));
    // Each read gets a new stream, because nodemailer's pool sends a message again if its connection breaks.
    Object.defineProperty(node, 'content', { get: () => streamInChunks(content) });
  }
  for (const child of node.childNodes ?? []) replaceLargeContents(child);
}
