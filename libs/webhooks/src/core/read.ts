import { InputReader } from '../../../options/src';
import { WebhookInputError } from './errors';

/** Validates the input of callers and customers. Its methods throw `WebhookInputError`. */
export const read: InputReader = new InputReader(
  (name, rule) => new WebhookInputError(name, rule.replace(/^must be /, ''), name),
);
