import { ForbiddenException } from '@nestjs/common';
import { headerOf, type IncomingRequest } from './request';

/**
 * Rejects reads by pages of other sites. The browser hides the answers from them, but sends the user's cookies, so that
 * another site could keep the database busy. Links still work, and so do applications on another domain that send a
 * token themselves.
 *
 * @throws ForbiddenException
 */
export function refuseForeignReads(request: IncomingRequest): void {
  const site = headerOf(request, 'sec-fetch-site');
  // Only browsers send this header. `none` means that the user entered the address.
  if (site === undefined || site === 'same-origin' || site === 'none') return;
  const isLink =
    headerOf(request, 'sec-fetch-mode') === 'navigate' && headerOf(request, 'sec-fetch-dest') === 'document';
  if (!isLink && !hasBearerToken(request)) throw foreignRequestError();
}

export const hasBearerToken = (request: IncomingRequest): boolean =>
  /^bearer +\S/i.test(headerOf(request, 'authorization') ?? '');

/** Creates the 403 error for a request that came from another site. */
export const foreignRequestError = (): ForbiddenException =>
  new ForbiddenException({
    statusCode: 403,
    code: 'FOREIGN_REQUEST',
    error: 'Forbidden',
    message: 'Nothing was done: the request came from another site.',
  });
