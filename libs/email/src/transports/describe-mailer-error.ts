import { excerpt, printable, withoutSecrets } from '../../../options/src';
import type { MailerOptions } from '../transport';

/** How many characters of an error are logged, with its stack. */
const maxErrorLength = 3_000;
/** The length from which a value of an email is hidden. Shorter ones would match parts of ordinary words. */
const minHiddenLength = 4;
/** How many objects of an email are searched for values. An entity in `context` may lead to any number. */
const maxSearchedObjects = 10_000;

/** Quotes the name of a template for the log. */
export const quoteTemplate = (template: unknown): string => `"${printable(excerpt(String(template)))}"`;

/**
 * Describes an error of a template or of the mailer's own code for the log. Such errors quote the value that they
 * stumbled over, which may be a reset link, so the email's addresses and the values in its `context` are hidden.
 */
export function describeMailerError(error: unknown, mail: MailerOptions): string {
  const { stack, message } = Object(error) as Partial<Error>;
  const text = typeof message === 'string' ? message : String(error);
  const values = textsIn([mail['context'], mail.to, mail.cc, mail.bcc]).toSorted((a, b) => b.length - a.length);
  const cleaned = values.reduce((rest, value) => rest.replaceAll(value, '[hidden]'), text);
  // The stack of an error from native code may lack its message.
  const described = stack?.includes(text) ? stack.replace(text, () => cleaned) : cleaned;
  return withoutSecrets(described, maxErrorLength);
}

/** Collects the texts, numbers and URLs in a value, as an error would quote them. It calls no getter. */
function textsIn(root: object): string[] {
  const texts = new Set<string>();
  // Iterating a set also visits the entries that are added meanwhile.
  const objects = new Set([root]);
  for (const object of objects) {
    for (const { value } of Object.values(Object.getOwnPropertyDescriptors(object)) as { value?: unknown }[]) {
      if (typeof value === 'string' || typeof value === 'number' || value instanceof URL) {
        texts.add(String(value));
      } else if (typeof value === 'object' && value && !ArrayBuffer.isView(value)) {
        if (objects.size < maxSearchedObjects) objects.add(value);
      }
    }
  }
  return [...texts].filter((text) => text.length >= minHiddenLength);
}
