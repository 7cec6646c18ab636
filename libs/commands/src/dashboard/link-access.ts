import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { CanActivate, ExecutionContext } from '@nestjs/common';

/** The only address on which the command listens. */
export const loopbackAddress = '127.0.0.1';

/**
 * The path of the pages. Browsers send a cookie to all ports of its host, so ours is limited to a path that other local
 * servers are unlikely to have.
 */
export const dashboardPath = 'nest-deliveries';

/** The part of a request that Node and all of Nest's adapters have in common. */
type RequestHead = Pick<IncomingMessage, 'headers'>;

/**
 * Admits only browsers that have opened the printed link. A request's address proves nothing, because other users of
 * the machine and the clients of a local proxy also come from loopback.
 */
export class LinkAccess implements CanActivate {
  private readonly token = randomBytes(32).toString('base64url');
  /** Two dashboards must not replace each other's cookie. Behind tunnels, both may listen on the same port. */
  private readonly cookieName = `nest-deliveries-link-${createHash('sha256').update(this.token).digest('hex').slice(0, 8)}`;

  /** Returns the link to the server on this port. */
  link(port: number): string {
    return `http://${loopbackAddress}:${port}/?token=${this.token}`;
  }

  /** Turns the link's token into a cookie, and refuses other requests without that cookie, before their body is read. */
  readonly middleware = (request: IncomingMessage, response: ServerResponse, next: () => void): void => {
    const overview = `/${dashboardPath}/now`;
    const [path, query] = (request.url ?? '').split('?');
    if (!hasLoopbackHost(request)) {
      refuse(response, `This dashboard answers only at ${loopbackAddress} and localhost.`);
    } else if (this.isToken(new URLSearchParams(query).get('token'))) {
      // With `Strict`, a link that is clicked in a web terminal would lose the cookie at the redirect.
      const cookie = `${this.cookieName}=${this.token}; Path=/${dashboardPath}; HttpOnly; SameSite=Lax`;
      response.writeHead(303, { ...privateHeaders, 'Set-Cookie': cookie, Location: overview }).end();
    } else if (path === '/' && query === undefined) {
      response.writeHead(303, { ...privateHeaders, Location: overview }).end();
    } else if (this.admits(request)) {
      next();
    } else {
      refuse(response, 'Open the link that "nest-deliveries dashboard" has printed. Each start prints a new one.');
    }
  };

  /** Checks each route again, so that access doesn't depend on how an adapter matches the paths of middleware. */
  canActivate(context: ExecutionContext): boolean {
    return this.admits(context.switchToHttp().getRequest<RequestHead>());
  }

  private admits(request: RequestHead): boolean {
    const start = `${this.cookieName}=`;
    const cookies = (request.headers.cookie ?? '').split(/; */).filter((cookie) => cookie.startsWith(start));
    return hasLoopbackHost(request) && cookies.some((cookie) => this.isToken(cookie.slice(start.length)));
  }

  private isToken(text: string | null): boolean {
    const given = Buffer.from(text ?? '');
    return given.length === this.token.length && timingSafeEqual(given, Buffer.from(this.token));
  }
}

/**
 * Whether a request names this machine. Another site's name may resolve to loopback too (DNS rebinding). Any port is
 * allowed, because a tunnel may have another one than the server.
 */
const hasLoopbackHost = ({ headers }: RequestHead): boolean =>
  /^(?:127\.0\.0\.1|localhost|\[::1\])(?::\d+)?$/.test(headers.host ?? '');

/** The headers that keep a response out of caches, and its address out of other sites' logs. */
const privateHeaders = { 'Cache-Control': 'no-store', 'Referrer-Policy': 'no-referrer' };

function refuse(response: ServerResponse, sentence: string): void {
  response.writeHead(403, { ...privateHeaders, 'Content-Type': 'text/plain; charset=utf-8' }).end(`${sentence}\n`);
}
