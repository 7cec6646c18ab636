import { NotFoundException, ParseUUIDPipe } from '@nestjs/common';
import { linkTokenPattern } from '../input/required-link-token';

const incompleteLink = (): NotFoundException =>
  new NotFoundException('This link is incomplete. Copy the whole link from the email.');

/** Reads the id in the path of an email's link. */
export const linkIdPipe = new ParseUUIDPipe({ exceptionFactory: incompleteLink });

/**
 * Reads the token of an email's link.
 *
 * @throws NotFoundException
 */
export function linkToken(value: unknown): string {
  if (typeof value === 'string' && linkTokenPattern.test(value)) return value;
  throw incompleteLink();
}
