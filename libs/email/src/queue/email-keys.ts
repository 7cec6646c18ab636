import { createHmac, hkdfSync } from 'node:crypto';
import { type Rule, trimAndUnquote } from '../../../options/src';
import {
  type CipherKey,
  decrypt,
  encrypt,
  maxCipherKeys,
  packEncrypted,
  parseCipherKeys,
  unpackEncrypted,
} from '../../../utils/src';
import { comparableAddress } from '../compose/address';

/** How many bytes of an address's HMAC are stored. */
const addressDigestBytes = 12;

/** The keys of `EmailQueue`. The first one encrypts new emails and hashes their addresses; the others only read. */
export class EmailKeys {
  readonly #keys: readonly CipherKey[];
  readonly #keysById: ReadonlyMap<string, CipherKey>;
  /** The keys for hashing addresses, one derived from each key, so that no key serves two algorithms. */
  readonly #addressKeys: readonly Buffer[];
  /** The keys for hashing the option `dedupeKey`, derived likewise. */
  readonly #dedupeHashKeys: readonly Buffer[];

  constructor(keys: readonly CipherKey[]) {
    this.#keys = keys;
    this.#keysById = new Map(keys.map((key) => [key.id, key]));
    const derive = (purpose: string): Buffer[] =>
      keys.map((key) => Buffer.from(hkdfSync('sha256', key.bytes(), '', purpose, 32)));
    this.#addressKeys = derive('nest-deliveries.email.address.v1');
    this.#dedupeHashKeys = derive('nest-deliveries.email.dedupe.v1');
  }

  /** Encrypts an email. It opens only with the same event id, so a row that was copied to another event is useless. */
  seal(eventId: string, plain: Uint8Array): Buffer {
    return packEncrypted(encrypt(this.#keys[0]!, ['email', eventId], plain));
  }

  /**
   * Decrypts a result of {@link seal}.
   *
   * @throws SealBrokenError
   */
  open(eventId: string, sealed: Buffer): Buffer {
    return decrypt(this.#keysById, ['email', eventId], unpackEncrypted(sealed));
  }

  /** Returns the HMAC of an address under each key. New emails are stored with the first one. */
  digestsOf(address: string): string[] {
    const canonical = comparableAddress(address);
    return this.#addressKeys.map((key) =>
      createHmac('sha256', key).update(canonical).digest().toString('hex', 0, addressDigestBytes),
    );
  }

  /** Like {@link digestsOf}, for the option `dedupeKey`, which may contain an address. */
  dedupeDigestsOf(dedupeKey: string): string[] {
    return this.#dedupeHashKeys.map((key) => createHmac('sha256', key).update(dedupeKey).digest('base64url'));
  }
}

/** The advice in errors about the option `encryptionKeys`. */
export const createKeyAdvice = 'Set its variable to the output of: echo "1:$(openssl rand -base64 32)"';

/** The advice for keys that are there but malformed. Replacing them would make the stored emails unreadable. */
const repairKeyAdvice =
  'Copy the key again, with its id and its final =. Keep the other keys and their ids, because stored emails and forget need them. ' +
  'A new key is an unused id, a colon, and the output of: openssl rand -base64 32';

/** Checks the option `encryptionKeys`, and parses it. No error shows any part of the text. */
export const encryptionKeysRule: Rule<string | undefined, EmailKeys> = {
  read(value, at) {
    const advice = typeof value === 'string' && /[^\s"',]/.test(value) ? repairKeyAdvice : createKeyAdvice;
    const refuse = (problem: string): never =>
      at.refuseSecret(`must be id:base64 pairs, separated by commas, but ${problem}`, advice);
    if (typeof value !== 'string') return refuse('it is not a string');
    const keys = parseCipherKeys(trimAndUnquote(value), refuse);
    if (keys.length === 0) return refuse('it is empty');
    if (keys.length > maxCipherKeys) {
      return at.refuseSecret(`has more than ${maxCipherKeys} keys`, 'Remove the oldest ones');
    }
    for (const [index, { id }] of keys.entries()) {
      if (!/^[\w.-]{1,64}$/.test(id)) refuse(`the id of key ${index + 1} is not 1 to 64 of A-Z a-z 0-9 . _ -`);
      if (keys.findIndex((key) => key.id === id) < index) {
        at.refuseSecret(`has the id of key ${index + 1} twice`, 'Give each new key a new id');
      }
    }
    return new EmailKeys(keys);
  },
};
