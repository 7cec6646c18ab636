// Forms have two CSRF checks: `Sec-Fetch-Site` and a token in form and cookie. Browsers send the header only to HTTPS
// and localhost, and a sibling domain could set the cookie.
import { Injectable, type CanActivate, type ExecutionContext } from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import { type IncomingRequest, refuseForeignReads } from '../../../pages/src';

/** The Content Security Policy. It allows only the dashboard's own scripts and styles, and no embedding in frames. */
const contentSecurityPolicy = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "form-action 'self'",
  "frame-ancestors 'none'",
  "base-uri 'none'",
].join('; ');

/** The security and cache headers of every dashboard page. */
export const pageHeaders = {
  'Cache-Control': 'no-store',
  'Content-Security-Policy': contentSecurityPolicy,
  'X-Content-Type-Options': 'nosniff',
  'X-Frame-Options': 'DENY',
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
  // With `no-referrer`, browsers would send forms with `Origin: null`.
  'Referrer-Policy': 'same-origin',
  'X-Robots-Tag': 'noindex',
} as const;

/**
 * Sets the dashboard's security headers, and rejects reads from other sites. It runs before the application's guards,
 * so that their error responses have these headers as well.
 */
@Injectable()
export class HeadersGuard implements CanActivate {
  constructor(private readonly host: HttpAdapterHost) {}

  canActivate(context: ExecutionContext): boolean {
    const http = context.switchToHttp();
    const response: unknown = http.getResponse();
    for (const [name, value] of Object.entries(pageHeaders)) this.host.httpAdapter.setHeader(response, name, value);
    refuseForeignReads(http.getRequest<IncomingRequest>());
    return true;
  }
}
