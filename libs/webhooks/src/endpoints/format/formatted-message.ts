// A format renders the body at each attempt. A stored body per endpoint would multiply the space, and a fix couldn't
// repair the messages that wait.
import { testType } from '../catalog/read-catalog';
import { readStoredContent, type StoredContent } from '../message/envelope';
import { messageIdOf, timeOfUuid } from '../../core/sign/values';
import { callApplication, errorIfPromise, FormatError } from './format-error';
import { isPlainObject } from './format-options';
import type { MessageContext, SigningContext, WebhookFormat } from './webhook-format';

/** A decrypted message, and the endpoint that it is for. */
export interface AddressedMessage {
  readonly uuid: string;
  readonly tenant: string;
  readonly type: string;
  /** The body as it is stored. */
  readonly storedBody: Buffer;
  readonly endpoint: MessageContext['endpoint'];
}

/** Calls the functions of a format for one message, and checks their results. All methods throw `FormatError`. */
export class FormattedMessage {
  /** The message's body as it was stored, before any format is applied. */
  private readonly storedText: string;
  /** The parts of the stored body, such as its data and whether it is a test. */
  private readonly content: StoredContent;

  constructor(
    private readonly formatName: string,
    private readonly format: WebhookFormat,
    private readonly message: AddressedMessage,
  ) {
    this.storedText = message.storedBody.toString();
    this.content = readStoredContent(message.uuid, this.storedText);
  }

  passesFilter(): boolean {
    if (!this.format.filter) return true;
    const result = this.call('filter');
    if (typeof result === 'boolean') return result;
    throw this.wrongResult('filter', 'true or false', result);
  }

  /** Returns the request's body: that of the format, or the stored one if it has no `body` or the message is raw. */
  body(): string {
    if (!this.format.body || !this.content.isEnvelope) return this.storedText;
    const result = this.call('body');
    if (typeof result === 'string' && result !== '') return result;
    throw this.wrongResult('body', 'text that is not empty', result);
  }

  /** Calls the format's `headers`, and returns them unvalidated. Returns undefined if the format has none. */
  headers(signing: SigningContext): object | undefined {
    if (!this.format.headers) return undefined;
    const result = this.call('headers', signing);
    if (isPlainObject(result)) return result;
    throw this.wrongResult('headers', 'an object with the names and values', result);
  }

  /** The name of one of the format's functions, as it appears in the log. */
  optionPath(functionName: keyof WebhookFormat): string {
    return `formats.${this.formatName}.${functionName}`;
  }

  /** Calls one of the format's functions with this message, and refuses a promise as its result. */
  private call(functionName: keyof WebhookFormat, signing?: SigningContext): unknown {
    const option = this.optionPath(functionName);
    return callApplication(option, () => {
      const result: unknown = this.format[functionName]?.({ ...this.newArgument(), ...signing } as never);
      const error = errorIfPromise(option, result);
      if (error) throw error;
      return result;
    });
  }

  /** Builds the argument of a format's function. Each call gets a new copy, so changing it affects no other. */
  private newArgument(): MessageContext & { readonly type: string; readonly data: unknown } {
    const { uuid, tenant, type, endpoint } = this.message;
    return {
      id: messageIdOf(uuid),
      tenant,
      type,
      createdAt: timeOfUuid(uuid),
      test: this.content.isTest || type === testType,
      data: JSON.parse(this.content.dataJson),
      endpoint: { ...endpoint, metadata: { ...endpoint.metadata } },
    };
  }

  /** Builds the error for a format's function that returned the wrong kind of value. */
  private wrongResult(functionName: keyof WebhookFormat, rule: string, result: unknown): FormatError {
    const kind = result === null ? 'null' : typeof result;
    return new FormatError(this.optionPath(functionName), `must return ${rule}; got ${result === '' ? "''" : kind}`);
  }
}
