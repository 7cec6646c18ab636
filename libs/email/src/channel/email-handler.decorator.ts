import type { DeliveryHandlerOptions, Handled, Handling, PayloadOf } from '../../../deliveries/src';
import {
  type CheckedMethodDecorator,
  declareHandler,
  type EventOrList,
  type HandlerKind,
  type PayloadOfAny,
} from '../../../handlers/src';
import { emailHandlersChannel } from '../../../queue/src';
import type { EmailResult } from './email-sender';

/** Tells the handlers library which module and channel serve `@EmailHandler` methods. */
export const emailHandlerKind: HandlerKind = {
  decorator: 'EmailHandler',
  needs: 'EmailModule',
  channel: emailHandlersChannel,
};

/** The options of `@DeliveryHandler` that `@EmailHandler` accepts too. */
type Options<Payload> = Pick<
  DeliveryHandlerOptions<Payload>,
  | 'name'
  | 'orderingKey'
  | 'latestOnly'
  | 'dedupeKey'
  | 'dedupeUntil'
  | 'keys'
  | 'delay'
  | 'notBefore'
  | 'tenant'
  | 'perSecond'
  | 'lateAfter'
  | 'recipient'
  | 'module'
>;

/** A method decorator that accepts only methods with the parameters and result of an email handler. */
type Decorator<Payload> = CheckedMethodDecorator<
  (payload: Payload, handling: Handling) => EmailResult | Promise<EmailResult>
>;

/**
 * Sends an email after each commit that recorded the event. The method runs at each attempt, and returns options for
 * `MailerService.sendMail`, the result of `email(kind, …)`, or an outcome such as `skipped('account_removed')`.
 * Throwing retries.
 */
export function EmailHandler<Payload>(event: Handled<Payload>, options: Options<NoInfer<Payload>>): Decorator<Payload>;
export function EmailHandler<const Events extends readonly Handled[]>(
  events: Events,
  options: Options<NoInfer<PayloadOf<Events[number]>>>,
): Decorator<PayloadOf<Events[number]>>;
// If no signature fits, the compiler explains the last one. This one takes any events, so that the error names the
// option.
export function EmailHandler<const Events extends Handled | readonly Handled[]>(
  events: EventOrList<Events>,
  options: Options<NoInfer<PayloadOfAny<Events>>>,
): Decorator<PayloadOfAny<Events>>;
export function EmailHandler(event: unknown, options: Options<never>): Decorator<never> {
  return declareHandler(emailHandlerKind, event, options);
}
