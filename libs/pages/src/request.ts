import { isTrackingParameter } from '../../options/src';

/** The properties that Express and Fastify requests have in common. */
export interface IncomingRequest {
  readonly method: string;
  readonly url: string;
  /** The URL before routers removed their prefixes. Only Express sets it. */
  readonly originalUrl?: string;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body?: unknown;
}

/**
 * A request as a route gets it.
 *
 * @typeParam Parameter the names of the parameters in the route's path
 */
export interface RouteRequest<Parameter extends string = never> extends IncomingRequest {
  readonly params: Readonly<Record<Parameter, string>>;
  readonly query: unknown;
  /** Set by the application's cookie parser, if it has one. */
  readonly cookies?: unknown;
}

/** The path and query that the client asked for, including the prefixes of routers. */
const requestedUrl = ({ originalUrl, url }: IncomingRequest): string => originalUrl ?? url;

export const requestPath = (request: IncomingRequest): string => requestedUrl(request).replace(/\?.*/s, '');

/** Returns the query of a request, without the tracking parameters that chats and mail programs append to links. */
export function requestQuery(request: IncomingRequest): URLSearchParams {
  const all = new URLSearchParams(requestedUrl(request).split('?').slice(1).join('?'));
  return new URLSearchParams([...all].filter(([name]) => !isTrackingParameter(name)));
}

/**
 * The relative path from a page to the root of its pages, used as the prefix of all links. Relative links work behind
 * any prefix, including one that a proxy removes.
 *
 * @param depth number of path segments of the page below the root
 */
export function relativeRoot(request: IncomingRequest, depth: number): string {
  // Routers treat `…/overview/` like `…/overview`, but browsers resolve relative links differently.
  const steps = depth - 1 + (requestPath(request).endsWith('/') ? 1 : 0);
  return steps === 0 ? './' : '../'.repeat(steps);
}

/** Returns a header of a request by its name in lower case. Repeated values are joined with commas. */
export function requestHeader({ headers }: IncomingRequest, name: string): string | undefined {
  const value = headers[name];
  return Array.isArray(value) ? value.join(', ') : value;
}

export function requestCookie(request: IncomingRequest, name: string): string | undefined {
  const cookies = (requestHeader(request, 'cookie') ?? '').split(/; */);
  return cookies.find((cookie) => cookie.startsWith(`${name}=`))?.slice(name.length + 1);
}

/** Returns the `email`, `username`, `name`, `id` or `sub` of `request.user`, where guards usually put the user. */
export function requestUserName(request: unknown): string | undefined {
  const { user } = request as { user?: unknown };
  if (typeof user === 'string') return user;
  for (const property of ['email', 'username', 'name', 'id', 'sub']) {
    try {
      const value: unknown = Reflect.get(Object(user), property);
      if (typeof value === 'string' || typeof value === 'number') return String(value);
    } catch {
      // An entity's getter may throw if a relation isn't loaded. The next property can still name the user.
    }
  }
  return undefined;
}
