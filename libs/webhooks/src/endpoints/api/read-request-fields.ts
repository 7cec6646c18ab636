import type { FieldKinds, Fields } from '../../../../options/src';
import { read } from '../../core/read';

/**
 * Validates and returns the fields of a request's query or JSON body, which may be empty.
 *
 * @throws WebhookInputError for unknown and malformed fields
 */
export const readRequestFields = <const K extends FieldKinds>(input: unknown, kinds: K): Fields<K> =>
  read.fields(input, kinds);
