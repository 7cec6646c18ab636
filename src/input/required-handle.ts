import { requiredText } from './required-text';

/**
 * Reads a handle from a request body.
 *
 * @throws BadRequestException
 */
export const requiredHandle = (value: unknown): string =>
  requiredText('handle', value, /^[a-z0-9_-]{1,40}$/, '1 to 40 of a-z, 0-9, _ and -');
