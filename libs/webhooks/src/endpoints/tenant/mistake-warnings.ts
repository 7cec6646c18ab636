import { isDeepStrictEqual } from 'node:util';
import { DeliveriesLogger } from '../../../../options/src';
import type { NewEndpoint, WebhookEndpoint } from '../endpoint/endpoint-views';

/** Fields with which a row of another system says that an endpoint is switched off. */
const statusFieldNames = ['disabled', 'enabled', 'active', 'status'];

/** Warns of calls that succeed, but probably don't do what the application meant. Each warning appears once. */
export class MistakeWarnings {
  private readonly logger = new DeliveriesLogger('Webhooks');
  /** The warnings that have been logged already. */
  private readonly loggedWarnings = new Set<string>();

  /** Warns if a secret that is imported for Standard Webhooks looks hexadecimal instead of base64. */
  checkImportedSecret(secret: string | undefined): void {
    if (secret === undefined || !/^whsec_[0-9a-f]{32,}$/i.test(secret.trim())) return;
    this.warnOnce(
      'An imported secret is whsec_ and hexadecimal digits. Standard Webhooks reads it as base64, and signs with those bytes. ' +
        'If receivers use the text of the secret as their key, give the endpoint a format with headers (the option endpoints.formats).',
    );
  }

  /**
   * Warns if a new endpoint has a field such as `disabled`, which `create` ignores. An import that relies on it would
   * send to endpoints that were switched off.
   */
  checkNewEndpoint(given: NewEndpoint): void {
    const name = statusFieldNames.find((field) => Object(given)[field] !== undefined);
    if (name === undefined) return;
    this.warnOnce(`create() ignores ${name}, so the new endpoint is enabled. Call disable(id) to switch it off.`);
  }

  /** Warns if a new endpoint names a format in an application that has none. */
  checkIgnoredFormat(format: unknown): void {
    if (format === undefined || format === null) return;
    this.warnOnce('create() ignores format, because the option endpoints.formats has none.');
  }

  /**
   * Warns if `update` gets a secret, format or schemes, which it ignores. Callers may pass a whole endpoint, so only
   * values that differ from the stored ones count.
   */
  checkUpdate(changes: Partial<NewEndpoint>, stored: WebhookEndpoint): void {
    if (changes.secret !== undefined) {
      this.warnOnce('update() ignores secret. Call rotateSecret(id, { secret }) instead.');
    }
    const changesFormat = changes.format !== undefined && (changes.format ?? undefined) !== stored.format;
    const changesSchemes = changes.schemes !== undefined && !isDeepStrictEqual(changes.schemes, stored.schemes);
    if (changesFormat || changesSchemes) {
      this.warnOnce(
        'update() ignores format and schemes, which are fixed at creation. Create another endpoint instead.',
      );
    }
  }

  private warnOnce(text: string): void {
    if (this.loggedWarnings.has(text)) return;
    this.loggedWarnings.add(text);
    this.logger.warn(text);
  }
}
