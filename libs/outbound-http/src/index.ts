import { keepNames } from '../../options/src';

// Set up
export { OutboundHttpModule } from './outbound-http.module';
export type { OutboundHttpAsyncOptions } from './outbound-http.module';
export type { KeepAliveOptions, OutboundHttpModuleOptions, OutboundHttpOptions } from './options';
export type { Duration } from '../../options/src';
export type { Resolver } from './resolve';
export { dnsResolver } from './dns/dns-resolver';

// Send
export { OutboundHttp } from './request/outbound-http';
export type { AttemptOptions, PostOptions, RequestOptions } from './request/read-request';
export type { Method, OutboundRequest } from './request/read-request';
export type { OutboundResult, Phase, ResponseHeaders } from './request/outcome-of';
export { outcomeOf } from './request/outcome-of';
export type { OutboundOutcome } from './request/outcome-of';

// Check in advance
export type { Profile } from './address-policy/classify-address';
export { checkDestination } from './address-policy/read-destination';
export type { RefusalReason, SendReason, UrlReason, Verdict } from './address-policy/address-tables';
export type { AddressReason } from './address-policy/address';
export { checkHeaders } from './request/read-request';

// Test
export { scriptedResolver } from './testing/scripted-resolver';
export type { ScriptedAnswer, ScriptedResolver } from './testing/scripted-resolver';

// Errors
export { InvalidOptionsError, InvalidRequestError } from './errors';
export type { InvalidRequestCode } from './errors';

keepNames(module.exports as object);
