import { requiredText } from './required-text';

/**
 * Reads the name of a passkey from a request body, without the spaces around it.
 *
 * @throws BadRequestException that names the field
 */
export const requiredPasskeyName = (field: string, value: unknown): string =>
  requiredText(field, value, /^[^\p{Cc}\p{Cs}]{1,80}$/u, '1 to 80 characters, and not only spaces').trim();
