import { keepNames } from '../../options/src';

// Set up
export { DeliveriesTestingModule } from './deliveries-testing.module';

// Send and inspect
export { DeliveriesTester, type DrainOptions, type PlayedAttempt, type SettledOptions } from './deliveries-tester';
export { TestClock } from './test-clock';
export { stubRecorder, type StubbedRecords } from './stub-recorder';
export { stubWebhooks } from './stub-webhooks';
export type { TestedDelivery } from './deliveries-tester';
export type { Match } from './deliveries-tester';

// Receive
export { startReceiver, type ReceiverOptions, type ScriptedReceiver } from './scripted-receiver';
export type { ReceivedRequest } from './scripted-receiver';
export type { Answer, AnswerScript } from './scripted-receiver';

// Test a channel
export { channelContract, type ContractCase } from './contract/channel-contract';
export { contractRules, type ContractRule } from './contract/contract-rules';
export type { ChannelSubject } from './contract/contract-fixture';
export { httpReceiver, type ContractReceiver } from './contract/contract-fixture';

// Errors
export { ChannelContractError, EndlessDrainError, NotReceivedError, NotSettledError } from './errors';

keepNames(module.exports as object);
