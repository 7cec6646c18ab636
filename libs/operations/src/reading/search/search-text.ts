import { InvalidRequestError } from '../../../../queue/src';
import { optionalText } from '../../core/conditions';
import { numberAsText } from '../../core/read';

/**
 * Validates the text of a search, and returns it as a string.
 *
 * @throws InvalidRequestError if the text is empty or too long
 */
export function readSearchText(input: string): string {
  const text = optionalText(numberAsText(input), 'text');
  if (!text?.trim() || text.length > 500) throw new InvalidRequestError('text', 'must be 1 to 500 characters');
  return text;
}
