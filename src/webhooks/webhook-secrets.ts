import { createHash } from 'node:crypto';
import { StandardSecret, WebhookKeyring, WebhookStorageKey } from 'nest-deliveries/webhooks';
import { deriveKey, type Secrets } from '../secrets';

/** The storage keys for endpoints and messages, and the secret of the inbox. */
export interface WebhookSecrets {
  readonly keyring: WebhookKeyring;
  /** The secret with which the sender signs webhooks for the inbox: `whsec_…`. */
  readonly inboxSecret: string;
}

/**
 * Derives the webhook secrets from the token digest keys (HKDF, RFC 5869), so that the application has only one set of
 * secrets to manage. There is one storage key per digest key, newest first. The derived keys don't reveal the digest
 * keys.
 */
export function webhookSecrets({ tokenDigestKeys }: Pick<Secrets, 'tokenDigestKeys'>): WebhookSecrets {
  const [primary, ...older] = tokenDigestKeys.map((key) => {
    const bytes = deriveKey(key, 'webhook storage');
    return new WebhookStorageKey(createHash('sha256').update(bytes).digest('hex').slice(0, 16), bytes);
  });
  const inbox = deriveKey(tokenDigestKeys[0]!, 'webhook inbox');
  return { keyring: new WebhookKeyring(primary!, ...older), inboxSecret: `whsec_${inbox.toString('base64')}` };
}

/** The keys of the inbox, which has a single sender. */
export const inboxKeys = ({ inboxSecret }: WebhookSecrets): { standard: StandardSecret[] } => ({
  standard: [new StandardSecret(inboxSecret)],
});
