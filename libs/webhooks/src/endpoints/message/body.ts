import { SealBrokenError, type WebhookKeyring } from '../../core/seal/keyring';

/** Returns the encryption context of a message's body. A body that is copied to another row can't be decrypted. */
const bodyEncryptionContext = (tenant: string, messageId: string): string[] => ['webhook', tenant, messageId];

/** Encrypts a message's body for its row in `webhook_messages`. */
export const sealBody = (keyring: WebhookKeyring, tenant: string, messageId: string, body: Uint8Array): Buffer =>
  keyring.sealBytes(bodyEncryptionContext(tenant, messageId), body);

/**
 * Decrypts a message's body.
 *
 * @throws SealBrokenError
 */
export const openBody = (keyring: WebhookKeyring, tenant: string, messageId: string, sealed: Buffer): Buffer =>
  keyring.openBytes(bodyEncryptionContext(tenant, messageId), sealed);

/** Reads a `bytea` as PostgreSQL writes it: `\x` and hexadecimal digits. */
export const parseBytea = (hexText: string): Buffer => Buffer.from(hexText.slice(2), 'hex');

/** Decrypts a message's body. Returns undefined if the keyring can't open it. */
export function tryOpenBody(
  keyring: WebhookKeyring,
  tenant: string,
  messageId: string,
  sealed: Buffer,
): Buffer | undefined {
  try {
    return openBody(keyring, tenant, messageId, sealed);
  } catch (error) {
    if (error instanceof SealBrokenError) return undefined;
    throw error;
  }
}
