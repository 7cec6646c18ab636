import { type IParseOptions, parse } from 'qs';

/** The time of `qs` grows with the square of a repeated field's values. */
const maxFields = 10_000;
/** The limit of Express's parser. */
const maxDepth = 32;

/**
 * Parses a form as `@Body()` does on Express: `data[email]` is nested, and a repeated field becomes a list.
 *
 * @param decoder unescapes a name or a value. The default is that of `qs`, for UTF-8
 * @throws RangeError for a form with too many fields or levels, of which `qs` would drop or flatten the rest
 */
export function parseForm(text: string, decoder?: IParseOptions['decoder']): object {
  const fieldCount = text.split('&', maxFields + 1).length;
  if (fieldCount > maxFields) throw new RangeError(`The form has more than ${maxFields} fields.`);
  return parse(text, {
    decoder,
    parameterLimit: maxFields,
    depth: maxDepth,
    strictDepth: true,
    // Every list fits. A higher index is an id, as in `items[4711]`, and becomes the key of an object.
    arrayLimit: Math.max(100, fieldCount),
    // This keeps fields such as `valueOf`. `qs` always drops `__proto__`.
    allowPrototypes: true,
  });
}
