import type { IncomingHttpHeaders } from 'node:http';

interface Request {
  readonly method: string;
  readonly httpVersion: string;
  readonly headers: IncomingHttpHeaders;
  readonly socket: { readonly remoteAddress?: string };
}

/**
 * Whether a request was sent on this machine, by a program or by a page of this application.
 *
 * - The `Host` header must be a local name, because a foreign site can point its own name to 127.0.0.1 (DNS rebinding).
 * - Requests through a proxy or a tunnel come from elsewhere. By default, nginx sends the local name as `Host` and adds
 *   no header. Before version 1.29.7 it used HTTP/1.0; since then, only its configuration can tell.
 * - Pages of other sites may only link here. Browsers tell with `Sec-Fetch-Site`, older ones with `Origin`.
 */
export function isFromThisMachine({ method, httpVersion, headers, socket }: Request): boolean {
  const { host = '', origin } = headers;
  const site = headers['sec-fetch-site'] ?? 'none';
  const isLink = method === 'GET' && headers['sec-fetch-dest'] === 'document';
  const isLoopback = /^(::ffff:)?127\.|^::1$/.test(socket.remoteAddress ?? '');
  const hasLocalHost = /^(localhost|127\.0\.0\.1|\[::1\])(:\d+)?$/i.test(host);
  const hasProxyHeader = Object.keys(headers).some((name) => /^(forwarded|via|x-real-ip|x-forwarded-.+)$/.test(name));
  const isProxied = httpVersion === '1.0' || hasProxyHeader;
  const isAllowedOrigin = origin === undefined || origin === `http://${host}`;
  const isAllowedSite = isLink || site === 'same-origin' || site === 'none';
  return isLoopback && hasLocalHost && !isProxied && isAllowedOrigin && isAllowedSite;
}
