export { byDefault, either, group, listOf, nested, required } from './combinators';
export { recognizeAcrossCopies, warnOfOtherCopy } from './copies';
export { excerpt } from './excerpt';
export { healthResult, isOurHealthDetail } from './health-result';
export { keepNames } from './keep-names';
export { type FieldKinds, type FieldOptions, type Fields, InputReader, isTrackingParameter } from './input-reader';
export { continueWithout, installAdvice } from './optional-packages';
export { undiciProblem, warnOfOutdatedPeers } from './versions';
export { printable } from './printable';
export {
  booleanIn,
  choiceIn,
  cleaned,
  didYouMean,
  type Duration,
  isObject,
  milliseconds,
  numberIn,
  pasted,
  serverUrlIn,
  findSimilarName,
  uuidIn,
  visible,
} from './values';
export { deliveriesOption } from './deliveries-option';
export { shown } from './format-value';
export { integerAsText } from './integer-as-text';
export { defaultsOf, type Given, OptionPath, type Resolved, type Rule, type Shape } from './rule';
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
