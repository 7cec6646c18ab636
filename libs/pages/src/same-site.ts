import { randomBytes, timingSafeEqual } from 'node:crypto';
import { requestCookie, requestHeader, type IncomingRequest } from './request';

/** The name of the cookie that holds the CSRF token. */
const csrfCookieName = 'nest-deliveries-form';

/** Why a form is rejected. With `other-host`, only `Origin` speaks against the form, which a proxy can cause too. */
export type FormProblem = 'other-site' | 'other-host' | 'no-token';

/** Tells the owner of a proxy how to avoid the problem `other-host`. */
export const hostHeaderAdvice =
  'If a proxy is in front of the application, make it pass the Host header with its port. In nginx, that is: proxy_set_header Host $http_host;';

/**
 * The CSRF token for forms, and the cookie to set if the browser has none yet. A new cookie outdates the forms of all
 * open tabs. So it is `Lax`, which a link on another site sends too, and the answer to another site's form sets none.
 */
export function formToken(request: IncomingRequest): { token: string; cookie: string | undefined } {
  const known = requestCookie(request, csrfCookieName);
  if (known !== undefined && /^[\w-]{43}$/.test(known)) return { token: known, cookie: undefined };
  const token = randomBytes(32).toString('base64url');
  if (request.method === 'POST' && originProblem(request)) return { token, cookie: undefined };
  return { token, cookie: `${csrfCookieName}=${token}; Path=/; HttpOnly; SameSite=Lax` };
}

/**
 * Why a form is rejected, or `undefined` if one of these pages sent it. There are two checks, because each has a gap:
 * browsers send `Sec-Fetch-Site` only to HTTPS and localhost, and a sibling domain can set the cookie.
 *
 * - `Sec-Fetch-Site` must be `same-origin`. If it is missing, `Origin` must match the requested host, if sent.
 * - The token in the form must match the cookie, which other sites can't read.
 */
export function crossSiteProblem(request: IncomingRequest, form: URLSearchParams): FormProblem | undefined {
  return originProblem(request) ?? (hasValidToken(request, form) ? undefined : 'no-token');
}

/** Checks the headers in which a browser says where a request comes from. */
function originProblem(request: IncomingRequest): FormProblem | undefined {
  const site = requestHeader(request, 'sec-fetch-site');
  if (site !== undefined) return site === 'same-origin' ? undefined : 'other-site';
  const origin = requestHeader(request, 'origin');
  if (origin === undefined) return undefined;
  if (!URL.canParse(origin)) return 'other-site';
  // `X-Forwarded-Host` can be trusted here: a page of another site can't make a browser send it.
  const hosts = [requestHeader(request, 'host'), requestHeader(request, 'x-forwarded-host')];
  return hosts.includes(new URL(origin).host) ? undefined : 'other-host';
}

/** Whether the CSRF token in a form equals the one in the cookie. */
function hasValidToken(request: IncomingRequest, form: URLSearchParams): boolean {
  const inCookie = Buffer.from(requestCookie(request, csrfCookieName) ?? '');
  const inForm = Buffer.from(form.get('token') ?? '');
  return inCookie.length === 43 && inCookie.length === inForm.length && timingSafeEqual(inCookie, inForm);
}
