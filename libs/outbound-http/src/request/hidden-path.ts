// undici never gets the path of a URL. Suppressing tracing instead would only reach tools that use OpenTelemetry's
// context, and would also drop their spans and `traceparent`.
import type { Socket } from 'node:net';

/**
 * The placeholder that undici gets instead of a URL's path. undici publishes each request on diagnostics channels, from
 * where Sentry and OpenTelemetry copy the URL into breadcrumbs and spans, and the path or query of a webhook's URL
 * often holds a token.
 */
export const hiddenPath = '/redacted';

/** Matches the placeholder path in the first line of an HTTP request. */
const hiddenPathPattern = new RegExp(`(?<=^[A-Z]+ )${hiddenPath}(?= HTTP/)`);

/**
 * Puts the real path into the requests that undici writes to the socket. undici doesn't promise how it writes them. If
 * a request doesn't begin with its whole first line, the connection fails, so that nothing arrives at the wrong path.
 *
 * @param editHead changes the text that begins with the head of each request
 * @returns a function to call before each request, with the path of a parsed URL, which has no spaces or control
 *   characters
 */
export function revealPaths(socket: Socket, editHead = (head: string): string => head): (path: string) => void {
  const write = socket.write.bind(socket) as (...given: unknown[]) => boolean;
  let nextPath: string | undefined;
  socket.write = (chunk: string | Uint8Array, ...rest: unknown[]): boolean => {
    const path = nextPath;
    if (path === undefined) return write(chunk, ...rest);
    nextPath = undefined;
    const head = typeof chunk === 'string' ? chunk : Buffer.from(chunk).toString('latin1');
    if (!hiddenPathPattern.test(head)) {
      socket.destroy(
        Object.assign(new Error('This version of undici is not supported.'), { code: 'ERR_UNDICI_VERSION' }),
      );
      return false;
    }
    const revealed = editHead(head).replace(hiddenPathPattern, () => path);
    return write(typeof chunk === 'string' ? revealed : Buffer.from(revealed, 'latin1'), ...rest);
  };
  return (path) => {
    nextPath = path;
  };
}
