import { ForbiddenException } from '@nestjs/common';
import { requestHeader, type IncomingRequest } from './request';

/**
 * Rejects reads by pages of other sites. The browser hides the answers from them, but sends the user's cookies, so that
 * another site could keep the database busy. Links still work, and so do applications on another domain that send a
 * token themselves.
 *
 * @throws ForbiddenException
 */
export function refuseForeignReads(request: IncomingRequest): void {
  const site = requestHeader(request, 'sec-fetch-site');
  // Only browsers send this header. `none` means that the user entered the address.
  if (site === undefined || site === 'same-origin' || site === 'none') return;
  const isLink =
    requestHeader(request, 'sec-fetch-mode') === 'navigate' && requestHeader(request, 'sec-fetch-dest') === 'document';
  if (!isLink && !hasBearerToken(request)) throw foreignRequestError();
}

export const hasBearerToken = (request: IncomingRequest): boolean =>
  /^bearer +\S/i.test(requestHeader(request, 'authorization') ?? '');

/** Creates the 403 error for a request that came from another site. */
export const foreignRequestError = (): ForbiddenException =>
  new ForbiddenException({
    statusCode: 403,
    code: 'FOREIGN_REQUEST',
    error: 'Forbidden',
    message: 'Nothing was done: the request came from another site.',
  });
