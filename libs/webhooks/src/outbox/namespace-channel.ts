// A namespace is a channel. It therefore has workers, leases, metrics, pauses and admin routes like any other channel.
// A process only works on the namespaces that it opened. The rules of a namespace are channel settings (`retention:
// 'manual'`, `revivesCancelled: false`), and its deadline is stored in the delivery's row. The admin API and bulk
// operations respect them without knowing about webhooks, even in a process that never opened the namespace.
//
// The backoff spans the window. With a first bound of 1/512 of the window, ten attempts always fit, and take half of
// the window on average.
import { type Attempt, type Delivery, failed, type Outcome, retry, skipped } from '../../../deliveries/src';
import { OutboundHttp } from '../../../outbound-http/src';
import { type Message, openMessage, SealBrokenError, type WebhookKeyring } from '../core/seal/keyring';
import { postWebhook, signedHeaders, type SigningKeys, webhookOutcome } from '../core/send/post-webhook';
import { messageIdOf } from '../core/sign/values';
import { WebhookConfig } from './webhook-config';
import { continueWith, endWith, type StageResult } from '../core/send/stage';
import { type RuntimeHandler, webhookErrors } from '../../../queue/src';

/** Sends the events of one namespace to its destination. */
export class NamespaceChannel implements RuntimeHandler {
  /** Response statuses of accepted messages, for callers that later learn that the outcome could not be stored. */
  private readonly acceptedStatuses = new WeakMap<Delivery, number>();

  constructor(
    private readonly config: WebhookConfig,
    private readonly keyring: WebhookKeyring,
    private readonly keys: SigningKeys,
    private readonly offline: boolean,
    private readonly http: OutboundHttp,
  ) {}

  /** Decrypts an event, signs it and posts it to the namespace's destination. */
  async send(delivery: Delivery, attempt: Attempt): Promise<Outcome> {
    const decrypted = this.decryptMessage(delivery);
    if (decrypted.isEnd) return decrypted.outcome;
    const message = decrypted.value;
    // An offline key causes no DNS lookup and no connection.
    if (this.offline) return skipped('offline');
    const headers = signedHeaders(this.keys, { ...message, id: messageIdOf(delivery.id) }, Date.now());
    const result = await postWebhook(this.http, this.config.destination.url(), headers, message.body, attempt);
    const outcome = webhookOutcome(result);
    if (result.type === 'responded' && outcome.type === 'succeeded') this.acceptedStatuses.set(delivery, result.status);
    return outcome;
  }

  /** Returns the 2xx status of this process's attempt, or undefined if the receiver did not accept the message. */
  acceptedStatus(delivery: Delivery): number | undefined {
    return this.acceptedStatuses.get(delivery);
  }

  /** Decrypts a delivery's message, or ends the attempt if that fails. */
  private decryptMessage({ id, payload }: Delivery): StageResult<Message> {
    try {
      return continueWith(openMessage(this.keyring, [this.config.channel, id], payload));
    } catch (error) {
      if (!(error instanceof SealBrokenError)) throw error;
      if (error.reason === 'unknown_key') return endWith(retry(webhookErrors.storageKeyMissing));
      // The namespace's control record proves that the primary key is right, so a row under that key was changed. An
      // older key may be the wrong one, so its rows are retried.
      return endWith(
        Object(payload).key === this.keyring.primary.id
          ? failed(webhookErrors.sealBroken)
          : retry(webhookErrors.sealBroken),
      );
    }
  }
}
