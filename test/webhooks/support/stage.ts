// The tests in docs and operations/situation still import these names.
export { SenderApp as Stage, type SenderAppOptions as StageOptions } from './sender-app';
