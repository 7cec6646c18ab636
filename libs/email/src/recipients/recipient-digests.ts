import { createHash } from 'node:crypto';
import { comparableAddress } from '../compose/address';

/** The keys of the option `encryptionKeys`, as far as digests need them. */
export interface AddressKeys {
  /** Returns the keyed hash of an address under each key. */
  digestsOf(address: string): string[];
}

/** How many bytes of a recipient's digest are stored. They only have to tell the recipients of one email apart. */
const digestBytes = 9;

/**
 * Returns the digests under which a recipient of a delivery may be stored. New ones are stored under the first. They
 * differ between deliveries, and with keys, a guessed address can't be tested against them.
 */
export function recipientDigests(deliveryId: string, address: string, keys: AddressKeys | undefined): string[] {
  // The unkeyed digest is that of a process that had no keys yet.
  const sources = [...(keys?.digestsOf(address) ?? []), comparableAddress(address)];
  return sources.map((source) =>
    createHash('sha256').update(`${deliveryId} ${source}`).digest().toString('base64url', 0, digestBytes),
  );
}
