import type { Handled } from '../../../../deliveries/src';
import type { InboxSelection } from '../../../../handlers/src';
import { like, OptionPath } from '../../../../options/src';
import { WebhookConfigurationError } from '../../core/errors';
import { parseBody } from './parse-body';

/** Options of `received(…)`. */
export interface ReceivedOptions<Payload> {
  /**
   * Turns the body into the handler's payload. If it throws, the delivery fails with `invalid_body`. Default: parses
   * JSON in UTF-8, or a form in its declared charset.
   */
  readonly parse?: (body: Buffer) => Payload;
}

const isFunction = (value: unknown): boolean => typeof value === 'function';
const receivedOptionRules = {
  parse: like<(body: Buffer) => unknown>(isFunction, 'must be a function', 'Leave it out for JSON'),
};

/**
 * Selects messages of the inbox for `@DeliveryHandler`.
 *
 * @param source a sender in the option `receive`
 * @param kind default: all messages of the sender. For GitHub, an event such as `issues`, or one of its actions:
 *   `issues.opened`. Between dots, `*` matches one word, `#` any number of words, and a last `>` at least one
 * @throws WebhookConfigurationError
 * @DeliveryHandler(received<Stripe.InvoicePaidEvent>('stripe', 'invoice.paid'), { name: 'credits' })
 */
export function received<Payload = unknown>(
  source: string,
  kind?: string,
  given: ReceivedOptions<Payload> = {},
): Handled<Payload> {
  const optionPath = new OptionPath('received(…)', WebhookConfigurationError);
  const example = "Write, for example, received('stripe', 'invoice.paid')";
  if (typeof source !== 'string') optionPath.at('source').refuse(source, 'must be the name of a sender', example);
  if (kind !== undefined && (typeof kind !== 'string' || kind === '')) {
    optionPath.at('kind').refuse(kind, 'must be one kind of message, or left out for all', example);
  }
  if (/[^.]\*$/.test(kind ?? '')) {
    optionPath.at('kind').refuse(kind, 'must have * as a whole word between dots', "Write, for example, 'invoice.*'");
  }
  const { parse } = optionPath.read(receivedOptionRules, given);
  // The application's parser gets only the body, because it may have a second parameter of its own.
  const selection: InboxSelection = { sender: source, kind, parse: parse ? (body) => parse(body) : parseBody };
  return selection as Handled<Payload>;
}
