import { letter } from './transports';

/** What a relay does with a recipient. It defers one only the first times. */
export const fates = ['accepted', 'deferred', 'refused'] as const;

/** Every mix of fates for `to`, `cc` and `bcc`. An address begins with its fate, and is in only one mix. */
export const mixes = fates
  .flatMap((to) => fates.flatMap((cc) => fates.map((bcc) => [to, cc, bcc])))
  .map((mix, index) => mix.map((fate, place) => `${fate}-${index}-${place}@example.com`) as [string, string, string]);

/** The payloads that send all mixes. */
export const mixLetters = mixes.map(([to, cc, bcc]) => letter({ to, cc: [cc], bcc: [bcc] }));

/** The number of copies that each address of the mixes must have, given which addresses the relay still refuses. */
export function expectedCopies(isRefused: (address: string) => boolean): Record<string, number> {
  const copiesOf = (address: string, [to]: string[]): number => {
    if (isRefused(address)) return 0;
    // A refused `to` fails the email, which ends the retries of its copies.
    return isRefused(to!) ? Number(address.startsWith('accepted')) : 1;
  };
  return Object.fromEntries(mixes.flatMap((mix) => mix.map((address) => [address, copiesOf(address, mix)])));
}
