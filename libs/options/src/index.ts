export { byDefault, either, group, listOf, nested, required } from './combinators';
export { recognizeAcrossCopies } from './copies';
export { DeliveriesLogger } from './deliveries-logger';
export { excerpt } from './excerpt';
export { healthResult, isOurHealthDetail } from './health-result';
export { keepNames } from './keep-names';
export { type FieldKinds, type ReadFieldsOptions, type Fields, InputReader, isTrackingParameter } from './input-reader';
export { continueWithoutPackage, installAdvice } from './optional-packages';
export {
  findLoadedVersion,
  isOlder,
  libraryVersion,
  lowestPeerVersions,
  undiciProblem,
  warnOfOutdatedPeers,
} from './versions';
export { printable } from './printable';
export { withoutSecrets } from './without-secrets';
export {
  parseBoolean,
  matchChoice,
  trimAndUnquote,
  didYouMean,
  type Duration,
  isObject,
  milliseconds,
  parseNumber,
  cleanPasted,
  cleanServerUrl,
  findSimilarName,
  parseUuid,
  stripInvisible,
} from './values';
export { deliveriesOption } from './deliveries-option';
export { formatForError } from './format-value';
export { integerAsText } from './integer-as-text';
export { isStandaloneCommand, markStandaloneCommand } from './standalone-command';
export { declaredDefaults, type Given, OptionPath, type Resolved, type Rule, type Shape } from './rule';
export {
  count,
  duration,
  flag,
  instanceOf,
  like,
  names,
  numberLike,
  object,
  oneOf,
  secretLike,
  text,
} from './value-rules';
