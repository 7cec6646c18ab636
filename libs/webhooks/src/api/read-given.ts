import type { FieldKinds, Fields } from '../../../options/src';
import { read } from '../read';

/**
 * Reads a query or a JSON body. An empty one is allowed.
 *
 * @throws WebhookInputError for unknown and malformed fields
 */
export const readGiven = <const K extends FieldKinds>(given: unknown, kinds: K): Fields<K> => read.fields(given, kinds);
