import { requestCookie, type IncomingRequest } from '../../../../pages/src';
import type { Sentence } from './clock';
import type { Notice } from './view';

/**
 * The cookie that carries a notice across the redirect after an action, so that the page can be reloaded and its
 * address shared.
 */
const noticeCookieName = 'nest-deliveries-notice';

const setCookieValue = (value: string, maxAgeSeconds: number): string =>
  `${noticeCookieName}=${value}; Path=/; HttpOnly; SameSite=Strict; Max-Age=${maxAgeSeconds}`;

/** A notice as its cookie stores it: the tone, then the parts of the text, with dates as epoch milliseconds. */
type SerializedNotice = readonly [Notice['tone'], ...(string | number)[]];

/** The `Set-Cookie` value that shows a notice on the next page. */
export function noticeCookie({ tone, text }: Notice): string {
  const serialized: SerializedNotice = [
    tone,
    ...text.map((part) => (part instanceof Date ? part.getTime() : part.slice(0, 500))),
  ];
  return setCookieValue(Buffer.from(JSON.stringify(serialized)).toString('base64url'), 60);
}

/** The `Set-Cookie` value that deletes the notice once it has been shown. */
export const expiredNoticeCookie = setCookieValue('', 0);

/** Reads the notice from the request's cookie. Undefined if the cookie is missing or malformed. */
export function readNotice(request: IncomingRequest): Notice | undefined {
  const value = requestCookie(request, noticeCookieName);
  if (!value) return undefined;
  try {
    const [tone, ...parts] = JSON.parse(Buffer.from(value, 'base64url').toString()) as SerializedNotice;
    const text: Sentence = parts.map((part) => (typeof part === 'number' ? new Date(part) : part));
    return { tone: tone === 'good' || tone === 'warn' || tone === 'bad' ? tone : 'plain', text };
  } catch {
    return undefined;
  }
}
