import { isObject, like, object, type Rule } from '../../../../options/src';
import type { WebhookFormat } from './webhook-format';

type FormatsByName = Readonly<Record<string, WebhookFormat>>;

/** The rule for an option that must be a function. */
const functionRule = like((value) => typeof value === 'function', 'must be a function', 'Write one, or leave it out');

/** The rules for the three functions that a format may have. */
const formatFunctionRules = { filter: functionRule, body: functionRule, headers: functionRule };

/**
 * The rule for the option `endpoints.formats`. It keeps the given objects, because a format may be an instance with
 * methods.
 */
export const formatsRule: Rule<FormatsByName, FormatsByName> = {
  read(value, at) {
    const formats = object<FormatsByName>('Write formats: { acme: { body, headers } }').read(value, at);
    for (const [name, format] of Object.entries(formats)) {
      // In an object literal, another key is a misspelt function. An instance of a class has fields that aren't
      // options.
      const fields = isObject(format) && !isPlainObject(format) ? Object.keys(format) : [];
      at.at(name).read(formatFunctionRules, format, undefined, fields);
    }
    return formats;
  },
};

/** Whether the value is an object literal, also of another realm, and not a `Map` or an instance of another class. */
export function isPlainObject(value: unknown): value is Readonly<Record<string, unknown>> {
  if (!isObject(value)) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}
