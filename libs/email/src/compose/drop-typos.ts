import { InvalidEmailError } from '../errors';
import { hasSeveralAddresses } from './address';
import type { Email } from './email';
import { readMailboxes } from './read-extras';

/**
 * Leaves the malformed addresses out of a message's `replyTo`, `cc` and `bcc`, so that its recipient still gets it. A
 * string with several recipients stays, and fails the message.
 *
 * @param onDropped gets the error of each address that is left out
 */
export function dropTypos(message: Email, onDropped: (error: InvalidEmailError) => void): Email {
  const isKept = (entry: unknown, path: string): boolean => {
    try {
      readMailboxes(entry, path);
      return true;
    } catch (error) {
      if (!(error instanceof InvalidEmailError)) throw error;
      const text: unknown = (Object(entry) as { address?: unknown }).address ?? entry;
      if (path !== 'replyTo' && typeof text === 'string' && hasSeveralAddresses(text)) return true;
      onDropped(error);
      return false;
    }
  };
  const copies = (name: 'cc' | 'bcc') =>
    [message[name] ?? []].flat().filter((entry, index) => isKept(entry, `${name}[${index}]`));
  const { replyTo, ...others } = message;
  return { ...others, ...(replyTo && isKept(replyTo, 'replyTo') && { replyTo }), cc: copies('cc'), bcc: copies('bcc') };
}
