import {
  type ArgumentsHost,
  Catch,
  type ExceptionFilter,
  ForbiddenException,
  Inject,
  type MiddlewareConsumer,
  Module,
  type NestModule,
  type Type,
  UnauthorizedException,
} from '@nestjs/common';
import { BaseExceptionFilter, HttpAdapterHost } from '@nestjs/core';
import type { IncomingMessage, ServerResponse } from 'node:http';
import {
  requestCookie,
  formToken,
  requestHeader,
  type IncomingRequest,
  requestPath,
  requestQuery,
  readForm,
  SiteRoutes,
  crossSiteProblem,
} from '../../../pages/src';
import { adminPathToken } from '../../../queue/src';
import { pageHeaders } from './headers.guard';
import { signInPage } from './pages/other-pages';
import { formProblemTexts } from './problems';
import { Clock } from './view/clock';
import { findAsset, renderDocument } from './view/frame';
import { isReturnAddress } from './view/links';

// Guards that accept only `Authorization: Bearer` refuse browsers, which don't send it by themselves. The sign-in page
// keeps the user's token in a cookie, and each request to the dashboard gets the header from it. So the application's
// guards still decide about every request, and access ends when the token expires or is revoked.

/** Whether the sign-in page has set the token of this request. */
export const hasSignedIn = (request: IncomingRequest): boolean => Boolean(requestCookie(request, accessCookieName));

/**
 * The cookie that holds the access token. Browsers send it only to the dashboard: without `Path`, a cookie applies to
 * the folder of the page that sets it.
 */
const accessCookieName = 'nest-deliveries-access';

/** The characters of tokens in an `Authorization` header (RFC 6750). */
const tokenPattern = /^[\w.~+/-]+=*$/;

/** Maximum length of an access token, in characters. Browsers drop larger cookies. */
const maxTokenLength = 3_800;

/** Node's own response object, which the sign-in middleware gets on both Express and Fastify. */
type RawResponse = ServerResponse & { readonly req: IncomingMessage };

/** Answers the current request with the sign-in page. */
type ShowPage = (problem: string | undefined) => void;

/**
 * Serves the sign-in page, sign-out and assets, and gives all other requests an `Authorization` header from the cookie.
 * It runs before all guards, global ones included.
 */
async function signInMiddleware(
  request: IncomingMessage & IncomingRequest,
  response: RawResponse,
  next: (error?: unknown) => void,
  environment: string | undefined,
): Promise<void> {
  const showPage: ShowPage = (problem) => sendSignInPage(request, response, problem, environment);
  const path = requestPath(request);
  const assetName = /\/assets\/([^/]+)$/.exec(path)?.[1];
  try {
    if (assetName !== undefined && request.method === 'GET') sendAsset(response, assetName);
    else if (request.method === 'POST' && /\/sign-out\/?$/.test(path)) await signOut(request, response, showPage);
    else if (!/\/sign-in\/?$/.test(path)) {
      const token = requestCookie(request, accessCookieName);
      if (token && request.headers.authorization === undefined) request.headers.authorization = `Bearer ${token}`;
      next();
    } else if (request.method === 'POST') await signIn(request, response, showPage);
    else showPage(requestQuery(request).has('refused') ? 'This token is not accepted.' : undefined);
  } catch (error) {
    next(error);
  }
}

function sendAsset(response: RawResponse, name: string): void {
  const asset = findAsset(name);
  response.statusCode = asset ? 200 : 404;
  response.setHeader('X-Content-Type-Options', 'nosniff');
  if (asset) {
    response.setHeader('Content-Type', asset.type).setHeader('Cache-Control', 'public, max-age=31536000, immutable');
  }
  response.end(asset?.content);
}

/** Handles the sign-in form: stores the pasted access token in a cookie, and redirects to the dashboard. */
async function signIn(
  request: IncomingMessage & IncomingRequest,
  response: RawResponse,
  showPage: ShowPage,
): Promise<void> {
  const form = await readForm(request);
  const access = (form.get('access') ?? '').trim().replace(/^bearer\s+/i, '');
  const refusal = formRefusal(request, form);
  if (refusal) return showPage(refusal);
  if (!tokenPattern.test(access)) return showPage('This is not an access token.');
  if (access.length > maxTokenLength) {
    return showPage(`The token is longer than ${maxTokenLength} characters.`);
  }
  redirectWithCookie(request, response, { cookie: access, page: returnPage(form.get('back')) });
}

async function signOut(
  request: IncomingMessage & IncomingRequest,
  response: RawResponse,
  showPage: ShowPage,
): Promise<void> {
  const form = await readForm(request);
  const refusal = formRefusal(request, form);
  if (refusal) return showPage(refusal);
  redirectWithCookie(request, response, { cookie: '; Max-Age=0', page: 'sign-in' });
}

/** Says why a form of the sign-in page is rejected, or returns undefined if it passes the CSRF checks. */
function formRefusal(request: IncomingRequest, form: URLSearchParams): string | undefined {
  const why = crossSiteProblem(request, form);
  return why === 'other-host' ? formProblemTexts[why] : why && 'The form was outdated. Try again.';
}

/** Sets or clears the cookie with the access token, and redirects to a page of the dashboard. */
function redirectWithCookie(
  request: IncomingMessage & IncomingRequest,
  response: RawResponse,
  to: { cookie: string; page: string },
): void {
  const isEncrypted = 'encrypted' in request.socket || requestHeader(request, 'x-forwarded-proto') === 'https';
  response.statusCode = 303;
  const secure = isEncrypted ? '; Secure' : '';
  response.setHeader('Set-Cookie', `${accessCookieName}=${to.cookie}; HttpOnly; SameSite=Strict${secure}`);
  response.setHeader('Location', `./${to.page}`);
  response.end();
}

/** Sends the sign-in page, with the status 401 if there is a problem to show. */
function sendSignInPage(
  request: IncomingRequest,
  response: RawResponse,
  problem: string | undefined,
  environment: string | undefined,
): void {
  const { token, cookie } = formToken(request);
  const view = {
    root: './',
    here: returnPage(requestQuery(request).get('back')),
    token,
    clock: Clock.fromRequest(request),
    canAct: false,
    canSeePayload: false,
    canSignOut: false,
    environment,
    notice: problem === undefined ? undefined : ({ tone: 'bad', text: [problem] } as const),
  };
  response.statusCode = problem === undefined ? 200 : 401;
  for (const [name, value] of Object.entries(pageHeaders)) response.setHeader(name, value);
  if (cookie !== undefined) response.setHeader('Set-Cookie', cookie);
  response.setHeader('Content-Type', 'text/html; charset=utf-8');
  response.end(renderDocument(signInPage(view), view));
}

/** The page to open after signing in: `back` if it is a page of the dashboard, and otherwise the overview. */
const returnPage = (back: string | null): string => (back !== null && isReturnAddress(back) ? back : 'now');

/** Sends browsers that a guard refused to the sign-in page. */
@Catch(UnauthorizedException, ForbiddenException)
export class SignInFilter extends BaseExceptionFilter implements ExceptionFilter {
  constructor(
    private readonly host: HttpAdapterHost,
    @Inject(adminPathToken) private readonly path: string,
    private readonly routes: SiteRoutes,
  ) {
    super(host.httpAdapter);
  }

  override catch(exception: UnauthorizedException | ForbiddenException, context: ArgumentsHost): void {
    const request = context.switchToHttp().getRequest<IncomingRequest>();
    const wantsPage =
      requestHeader(request, 'accept')?.includes('text/html') && requestHeader(request, 'sec-fetch-dest') !== 'empty';
    // The linter mistakes this for the `catch` of a promise.
    // oxlint-disable-next-line promise/valid-params
    if (!wantsPage) return super.catch(exception, context);
    const path = requestPath(request);
    // Express ignores the case of paths.
    const start = `${path}/`.toLowerCase().lastIndexOf(`/${this.path.toLowerCase()}/`) + this.path.length + 2;
    const here = path.slice(start);
    const folder = here === '' ? this.routes.folderFromStart(request) : './';
    const query = requestQuery(request).toString();
    const signInQuery = new URLSearchParams({
      back: request.method === 'GET' ? `${here}${query && `?${query}`}` : 'now',
    });
    if (requestCookie(request, accessCookieName)) signInQuery.set('refused', '');
    const { httpAdapter } = this.host;
    const response: unknown = context.switchToHttp().getResponse();
    httpAdapter.setHeader(
      response,
      'Location',
      `${'../'.repeat(here.split('/').length - 1) || folder}sign-in?${signInQuery.toString()}`,
    );
    httpAdapter.reply(response, '', 303);
  }
}

/** Creates a module that installs the sign-in middleware for the routes of the dashboard. */
export function signInModule(controller: Type, environment: string | undefined): Type {
  @Module({})
  class SignInModule implements NestModule {
    configure(consumer: MiddlewareConsumer): void {
      const middleware = (
        request: IncomingMessage & IncomingRequest,
        response: RawResponse,
        next: () => void,
      ): Promise<void> => signInMiddleware(request, response, next, environment);
      consumer.apply(middleware).forRoutes(controller);
    }
  }
  return SignInModule;
}
