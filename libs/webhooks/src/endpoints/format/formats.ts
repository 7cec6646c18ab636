import { didYouMean } from '../../../../options/src';
import { WebhookInputError } from '../../core/errors';
import { readStoredContent } from '../message/envelope';
import type { Message } from '../../core/seal/keyring';
import { FormatError } from './format-error';
import { FormattedMessage } from './formatted-message';
import type { WebhookFormat } from './webhook-format';

/** The fields of an endpoint that applying its format needs. */
export interface FormatTarget {
  readonly id: string;
  readonly tenant: string;
  readonly url: string;
  readonly format?: { readonly name: string; readonly metadata: Readonly<Record<string, string>> };
}

/** A decrypted message with its UUID. */
export type IdentifiedMessage = Message & { readonly uuid: string };

/** The formats of the option `endpoints.formats`. */
export class Formats {
  private readonly byName: ReadonlyMap<string, WebhookFormat>;

  constructor(
    formats: Readonly<Record<string, WebhookFormat>> = {},
    readonly defaultName?: string,
  ) {
    this.byName = new Map(Object.entries(formats));
  }

  get names(): string[] {
    return [...this.byName.keys()];
  }

  get isEmpty(): boolean {
    return this.byName.size === 0;
  }

  /** Whether this process has the format, and the format has the function. */
  has(name: string | undefined, functionName: keyof WebhookFormat): boolean {
    return name !== undefined && this.byName.get(name)?.[functionName] !== undefined;
  }

  /**
   * Validates the `format` of a new endpoint, and returns the name to store.
   *
   * @returns undefined for no format
   * @throws WebhookInputError
   */
  choose(given: unknown): string | undefined {
    if (given === undefined) return this.defaultName;
    if (given === null) return undefined;
    if (typeof given === 'string' && this.byName.has(given)) return given;
    const rule = `one of the option endpoints.formats, or null for none${didYouMean(given, this.names)}`;
    throw new WebhookInputError('format', rule, 'format');
  }

  /**
   * Applies an endpoint's format to a message.
   *
   * @returns undefined if the endpoint has no format
   * @throws FormatError if this process lacks the format
   */
  apply(endpoint: FormatTarget, message: IdentifiedMessage): FormattedMessage | undefined {
    if (!endpoint.format) return undefined;
    const { name, metadata } = endpoint.format;
    const format = this.byName.get(name);
    if (!format) {
      throw new FormatError(`formats.${name}`, 'is missing in this process, but an endpoint has that format');
    }
    return new FormattedMessage(name, format, {
      uuid: message.uuid,
      tenant: endpoint.tenant,
      type: message.kind,
      storedBody: message.body,
      endpoint: { id: endpoint.id, url: endpoint.url, metadata },
    });
  }

  /** Whether any format would send another body for this message than the stored one. */
  mayChangeBody({ uuid, body }: IdentifiedMessage): boolean {
    return this.names.some((name) => this.has(name, 'body')) && readStoredContent(uuid, body.toString()).isEnvelope;
  }

  /**
   * Returns the body that an endpoint gets, to show it on pages.
   *
   * @returns undefined if its format fails
   */
  bodyFor(endpoint: FormatTarget, message: IdentifiedMessage): string | undefined {
    try {
      return this.apply(endpoint, message)?.body() ?? message.body.toString();
    } catch (error) {
      if (error instanceof FormatError) return undefined;
      throw error;
    }
  }
}
