import { keepNames } from '../../options/src';

// Set up
export {
  BackchannelLogoutModule,
  type BackchannelLogoutAsyncOptions,
  type BackchannelLogoutModuleOptions,
} from './backchannel-logout.module';
export type { BackchannelLogoutOptions, LoggedOutClient } from './backchannel-logout.options';

// Record
export { sessionRevoked, type SessionRevoked } from './session-revoked';
export { BackchannelLogoutChannel, type LogoutDestination, type LogoutRecipient } from './backchannel-logout.channel';

// Sign
export type { LogoutSubject } from './logout-token';
export { signingAlgorithms, type SigningAlgorithm, type SigningKey } from './signing-keys';

// Errors
export { BackchannelLogoutOptionsError, SigningKeyError } from './errors';

keepNames(module.exports as object);
