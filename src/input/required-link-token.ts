import { requiredText } from './required-text';

export const linkTokenPattern = /^[\w-]{43}$/;

/**
 * Reads the token of an email's link from a request.
 *
 * @throws BadRequestException
 */
export const requiredLinkToken = (value: unknown): string =>
  requiredText('token', value, linkTokenPattern, 'the token of the link');
