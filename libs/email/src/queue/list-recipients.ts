import type { RecipientLists } from '../../../queue/src';
import type { MailerOptions } from '../transport';

/** Lists the recipients in the options of `sendMail` as they were given, because operators look for typos in them. */
export function listRecipients({ to, cc, bcc, envelope }: MailerOptions): RecipientLists {
  return {
    to: textsOf(to),
    cc: textsOf(cc),
    bcc: textsOf(bcc),
    envelope: textsOf([envelope?.to, envelope?.cc, envelope?.bcc]),
  };
}

const textsOf = (option: unknown): string[] => [option].flat(Infinity).map(textOf).filter(Boolean);

/** Writes one entry as text. It leaves out an object's other fields, because the object may be a whole account. */
function textOf(entry: unknown): string {
  const { name, address, email } = Object(entry) as Readonly<Record<string, unknown>>;
  const text = [entry, address, email].find((value) => typeof value === 'string') ?? '';
  return typeof name === 'string' && name ? `${name} <${text}>` : text;
}
