// What the libraries above this one use. Applications import from `nest-deliveries`.
export { type OpenedMessage, resultOfHandler } from './call-handler';
export {
  deliveryEvent,
  type EventOrList,
  type Handled,
  type BodyFormat,
  type InboxSelection,
  type PayloadOf,
  type PayloadOfAny,
  type Stored,
  type TypedEvent,
} from './delivery-event';
export { DeliveryHandlers } from './delivery-handlers';
export { HandlerDefinitionError } from './errors';
export { type BuiltInHandler, type Handler, sendersOf, type Source } from './find-handlers';
export { draftsOf, handlerDraft, handlerNames } from './handler-draft';
export {
  type BatchHandlerDecorator,
  type CheckedMethodDecorator,
  type BatchHandlerOptions,
  type BatchHandling,
  declareHandler,
  DeliveryHandler,
  type DeliveryHandlerOptions,
  type HandlerDecorator,
  type HandlerKind,
  type Handling,
} from './handler.decorator';
export { rulesByHandler } from './handler-rules';
export type { HandlerRunner } from './handler-runner';
export { callOption, maxTenantLength, type Placement } from './placement';
export { gaveUp, ReactionEvent } from './reaction-event';
export { scheduled } from './scheduled';
