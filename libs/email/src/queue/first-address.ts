import { toSingleLine } from '../compose/clean';
import { InvalidEmailError } from '../errors';
import { checkAddresses } from '../transports/mailer-addresses';

/**
 * Returns the first address in the options of `sendMail` that hold addresses, or in a searched text, without its name
 * and without what people paste with it. An invalid address is returned as it was typed, so that support still finds
 * the email that failed because of it.
 */
export function firstAddress(...options: readonly unknown[]): string | undefined {
  for (const entry of options.flat(Infinity)) {
    const fields = Object(entry) as { readonly address?: unknown; readonly email?: unknown };
    const text = typeof entry === 'string' ? entry : (fields.address ?? fields.email);
    const address = typeof text === 'string' ? addressIn(text) : undefined;
    if (address) return address;
  }
  return undefined;
}

/** Returns the address in one text, or undefined if the text is empty or an empty group. */
function addressIn(text: string): string | undefined {
  try {
    return checkAddresses(text, 'to').addresses[0];
  } catch (error) {
    if (!(error instanceof InvalidEmailError)) throw error;
    // The text may be a list, or have a name before a malformed address.
    const [first = ''] = toSingleLine(text)
      .split(/[,;]/)
      .filter((part) => part.includes('@'));
    return (first || text).replace(/^.*</s, '').replace('>', '').trim();
  }
}
