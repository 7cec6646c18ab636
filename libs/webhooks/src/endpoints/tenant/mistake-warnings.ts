import { DeliveriesLogger } from '../../../../options/src';

/** Warns of calls that succeed, but probably don't do what the application meant. Each warning appears once. */
export class MistakeWarnings {
  private readonly logger = new DeliveriesLogger('Webhooks');
  private hasWarnedOfSecret = false;

  /** Warns if a secret that is imported for Standard Webhooks looks hexadecimal instead of base64. */
  checkImportedSecret(secret: string | undefined): void {
    if (this.hasWarnedOfSecret || secret === undefined || !/^whsec_[0-9a-f]{32,}$/i.test(secret.trim())) return;
    this.hasWarnedOfSecret = true;
    this.logger.warn(
      'An imported secret is whsec_ and hexadecimal digits. Standard Webhooks reads it as base64, and signs with those bytes. ' +
        'If receivers use the text of the secret as their key, give the endpoint a format with headers (the option endpoints.formats).',
    );
  }
}
