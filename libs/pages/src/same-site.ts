import { randomBytes, timingSafeEqual } from 'node:crypto';
import { requestCookie, requestHeader, type IncomingRequest } from './request';

/** The name of the cookie that holds the CSRF token. */
const csrfCookieName = 'nest-deliveries-form';

/** The CSRF token for forms, and the cookie to set if the browser has none yet. */
export function formToken(request: IncomingRequest): { token: string; cookie: string | undefined } {
  const known = requestCookie(request, csrfCookieName);
  if (known !== undefined && /^[\w-]{43}$/.test(known)) return { token: known, cookie: undefined };
  const token = randomBytes(32).toString('base64url');
  return { token, cookie: `${csrfCookieName}=${token}; Path=/; HttpOnly; SameSite=Strict` };
}

/**
 * Why a form is rejected, or `undefined` if one of these pages sent it. There are two checks, because each has a gap:
 * browsers send `Sec-Fetch-Site` only to HTTPS and localhost, and a sibling domain can set the cookie.
 *
 * - `Sec-Fetch-Site` must be `same-origin`. If it is missing, `Origin` must match the requested host, if sent.
 * - The token in the form must match the cookie, which other sites can't read.
 */
export function crossSiteProblem(
  request: IncomingRequest,
  form: URLSearchParams,
): 'other-site' | 'no-token' | undefined {
  const site = requestHeader(request, 'sec-fetch-site');
  if (site === undefined ? !isOwnOrigin(request) : site !== 'same-origin') return 'other-site';
  return hasValidToken(request, form) ? undefined : 'no-token';
}

/** Whether the header `Origin` is missing or names the requested host. */
function isOwnOrigin(request: IncomingRequest): boolean {
  const origin = requestHeader(request, 'origin');
  if (origin === undefined) return true;
  if (!URL.canParse(origin)) return false;
  // `X-Forwarded-Host` can be trusted here: a page of another site can't make a browser send it.
  const hosts = [requestHeader(request, 'host'), requestHeader(request, 'x-forwarded-host')];
  return hosts.includes(new URL(origin).host);
}

/** Whether the CSRF token in a form equals the one in the cookie. */
function hasValidToken(request: IncomingRequest, form: URLSearchParams): boolean {
  const inCookie = Buffer.from(requestCookie(request, csrfCookieName) ?? '');
  const inForm = Buffer.from(form.get('token') ?? '');
  return inCookie.length === 43 && inCookie.length === inForm.length && timingSafeEqual(inCookie, inForm);
}
