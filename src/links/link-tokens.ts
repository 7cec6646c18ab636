import { createHash, createHmac, hkdfSync, timingSafeEqual } from 'node:crypto';

/** The purpose of a link. A token is only valid for one purpose. */
export type Purpose = 'verification' | 'recovery' | 'unsubscribe';

/**
 * Creates the tokens in links. Tokens are not stored: each is an HMAC of an id, with a key derived from the token
 * digest key, so it can be derived again for each attempt to send the link. Only its SHA-256 digest is stored, to look
 * up a received token.
 */
export class LinkTokens {
  private readonly keys: readonly Record<Purpose, Buffer>[];

  /**
   * Derives a key for each purpose from each digest key.
   *
   * @param digestKeys 32 bytes each, as base64url. The first one creates new tokens
   */
  constructor(digestKeys: readonly string[]) {
    this.keys = digestKeys.map((text) => {
      const key = Buffer.from(text, 'base64url');
      const deriveKey = (purpose: Purpose): Buffer => Buffer.from(hkdfSync('sha256', key, '', `${purpose} link`, 32));
      return {
        verification: deriveKey('verification'),
        recovery: deriveKey('recovery'),
        unsubscribe: deriveKey('unsubscribe'),
      };
    });
  }

  /** Returns the token of a new link, derived with the current key. */
  newest(purpose: Purpose, id: string): string {
    return deriveToken(this.keys[0]![purpose], id);
  }

  /** The digest to store for a new link's token. */
  digestOf(purpose: Purpose, id: string): Buffer {
    return tokenDigest(this.newest(purpose, id));
  }

  /**
   * Returns the token for a stored digest. Tries all configured keys, so links that are sent after a key rotation still
   * work.
   *
   * @returns undefined if no configured key matches
   */
  rebuild(purpose: Purpose, id: string, digest: Buffer): string | undefined {
    const tokens = this.keys.map((key) => deriveToken(key[purpose], id));
    return tokens.find((token) => timingSafeEqual(tokenDigest(token), digest));
  }
}

const deriveToken = (key: Buffer, id: string): string => createHmac('sha256', key).update(id).digest('base64url');

/** The stored digest of a token. */
export const tokenDigest = (token: string): Buffer => createHash('sha256').update(token).digest();
