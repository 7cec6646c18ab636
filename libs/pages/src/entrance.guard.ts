import { Injectable, UnsupportedMediaTypeException, type CanActivate, type ExecutionContext } from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import { foreignRequestError, hasBearerToken, refuseForeignReads } from './foreign-requests';
import type { IncomingRequest } from './request';

/**
 * Turns off caching and protects API routes against cross-site request forgery, before the application's guards run. It
 * requires JSON or DELETE, which other sites can only send after a CORS preflight, and checks `Sec-Fetch-Site` or
 * `Origin`.
 */
@Injectable()
export class EntranceGuard implements CanActivate {
  constructor(private readonly host: HttpAdapterHost) {}

  canActivate(context: ExecutionContext): boolean {
    const http = context.switchToHttp();
    for (const [name, value] of Object.entries({ 'Cache-Control': 'no-store', 'X-Content-Type-Options': 'nosniff' })) {
      this.host.httpAdapter.setHeader(http.getResponse(), name, value);
    }
    const request = http.getRequest<IncomingRequest>();
    if (request.method === 'GET' || request.method === 'HEAD') {
      refuseForeignReads(request);
      return true;
    }
    if (isCrossOrigin(request) && !this.admitsForeign(request)) throw foreignRequestError();
    if (request.method !== 'DELETE' && !/^application\/json\s*(;|$)/i.test(String(request.headers['content-type']))) {
      throw new UnsupportedMediaTypeException({
        statusCode: 415,
        code: 'JSON_REQUIRED',
        error: 'Unsupported Media Type',
        message: "Nothing was done: send a JSON body, at least {}, with the header 'content-type: application/json'.",
      });
    }
    return true;
  }

  /** Whether a page of another origin may make this change. */
  protected admitsForeign(_request: IncomingRequest): boolean {
    return false;
  }
}

/**
 * A CSRF guard that also admits front ends on other origins if they send a bearer token, which browsers never add by
 * themselves. It refuses a token with a cookie beside it, because the application's guards might accept the cookie and
 * ignore a made-up token.
 */
@Injectable()
export class BearerEntranceGuard extends EntranceGuard {
  protected override admitsForeign(request: IncomingRequest): boolean {
    return hasBearerToken(request) && request.headers['cookie'] === undefined;
  }
}

/** Whether the request comes from a page of another origin. Clients other than browsers send neither header. */
function isCrossOrigin({ headers }: IncomingRequest): boolean {
  const site = headers['sec-fetch-site'];
  // `none`: the user entered the address.
  if (site !== undefined) return site !== 'same-origin' && site !== 'none';
  const { origin, host } = headers;
  if (origin === undefined) return false;
  return !URL.canParse(String(origin)) || new URL(String(origin)).host !== host;
}
