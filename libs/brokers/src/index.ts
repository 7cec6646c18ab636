// No exported type comes from a client, so an application compiles with only one of them installed.
import { keepNames } from '../../options/src';

// Publishing
export { BrokerChannel } from './channel/broker-channel';
export { jetStream, type JetStreamOptions } from './jetstream/jetstream';
export { rabbitMq, type RabbitMqOptions } from './rabbitmq/rabbitmq';

// Consuming
export type { ConsumedMessage } from './broker/consumed-message';
export { fromJetStream, type JetStreamMessage } from './jetstream/from-jetstream';
export { fromRabbitMq, type RabbitMqMessage } from './rabbitmq/from-rabbitmq';

// Other brokers
export type { Broker, BrokerMessage } from './broker/broker';

// Errors
export { BrokerOptionsError, BrokerUnavailableError, type BrokerProblem, InvalidBrokerMessageError } from './errors';

keepNames(module.exports as object);
