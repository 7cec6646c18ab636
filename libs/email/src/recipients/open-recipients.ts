import type { Recipients } from '../answers/judge';
import type { TransportContext } from '../transport';

/**
 * Leaves out the recipients that need no further attempt.
 *
 * @param addresses all recipients, beginning with the one whose result counts
 */
export function openRecipients(addresses: readonly string[], { isFinished }: TransportContext): Recipients {
  const excluded = new Set(isFinished && addresses.filter(isFinished));
  const all = addresses.filter((address) => !excluded.has(address));
  return { first: all[0] === addresses[0] ? all[0] : undefined, all, excluded: [...excluded] };
}
