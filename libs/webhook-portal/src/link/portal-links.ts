// The visitor is in the path of a link, encrypted. Browsers block the cookies of embedded pages, and bearer tokens
// reach neither links nor iframes. Forms behind links need no CSRF token, because other sites don't know the path.
import { hourMs } from '../../../utils/src';
import { SealBrokenError, type WebhookKeyring } from '../../../webhooks/src';

/** What a visitor of the portal may do. `look` hides everything that changes something. */
export type PortalRights = 'look' | 'manage';

/** The visitor for whom a link opens the portal: tenant, rights, language and time zone. */
export interface PortalVisit {
  readonly tenant: string;
  /** Who the link was made for, as the application names that user. */
  readonly actor?: string | undefined;
  readonly rights: PortalRights;
  /** The language as a BCP 47 tag, such as `de` or `en-GB`. */
  readonly locale?: string | undefined;
  /** The IANA time zone, such as `Europe/Berlin`. Undefined until the browser has reported it. */
  readonly timeZone?: string | undefined;
}

/** A visit with the times of its link, in ms since 1970. */
export interface LinkedVisit extends PortalVisit {
  /** When the first link was made. Renewed links keep it. */
  readonly openedAt: number;
  readonly endsAt: number;
}

/** How long one link is valid. */
const linkLifetimeMs = hourMs;

/** How long after the first link a visit can be extended with renewed links. */
const maxVisitMs = 24 * hourMs;

/** The context with which links are encrypted, so that no other encrypted value can be used as a link. */
const encryptionContext = ['portal link'];

/** A link is cut into this many path segments, because Fastify rejects those of more than 100 characters. */
export const linkSegmentCount = 4;

/** The route parameters that match the segments of a link's token. */
export const linkRoute = ':a/:b/:c/:d';

/**
 * Issues and reads the tokens of portal links. A token carries the visit in encrypted form, so it needs neither a table
 * nor a cookie: browsers block cookies of embedded pages. Tokens are short-lived, because paths end up in access logs.
 */
export class PortalLinks {
  constructor(private readonly keyring: WebhookKeyring) {}

  /** Creates the token of a link, as path segments. A renewed link passes the `openedAt` of the first one. */
  issue({ tenant, actor, rights, locale, timeZone }: PortalVisit, openedAt: number = Date.now()): string {
    const endsAt = Math.min(Date.now() + linkLifetimeMs, openedAt + maxVisitMs);
    const content = JSON.stringify([
      tenant,
      rights,
      openedAt,
      endsAt,
      locale ?? '',
      timeZone ?? '',
      ...(actor ? [actor] : []),
    ]);
    const { key, nonce, data } = this.keyring.seal(encryptionContext, Buffer.from(content));
    const token = [key, nonce, data].join('~');
    const size = Math.ceil(token.length / linkSegmentCount);
    return Array.from({ length: linkSegmentCount }, (_, at) => token.slice(at * size, (at + 1) * size)).join('/');
  }

  /** Decrypts the token of a link. Returns undefined if it has expired, or was not made with this keyring. */
  read(path: string): LinkedVisit | undefined {
    const [key, nonce, data] = path.replaceAll('/', '').split('~');
    try {
      const [tenant, rights, openedAt, endsAt, locale, timeZone, actor] = JSON.parse(
        this.keyring.open(encryptionContext, { v: 1, key, nonce, data }).toString(),
      ) as [string, PortalRights, number, number, string, string, string?];
      if (endsAt <= Date.now()) return undefined;
      return { tenant, actor, rights, openedAt, endsAt, locale: locale || undefined, timeZone: timeZone || undefined };
    } catch (error) {
      if (error instanceof SealBrokenError) return undefined;
      throw error;
    }
  }

  /**
   * Whether a page should continue with a new link: in the second half of its lifetime, up to a day after the first
   * one.
   */
  needsRenewal({ openedAt, endsAt }: LinkedVisit): boolean {
    return endsAt - Date.now() < linkLifetimeMs / 2 && endsAt < openedAt + maxVisitMs;
  }
}

/** Hides the token in a URL of the portal, for logs. The rest stays: `/webhooks/link/…`, the page and its query. */
export const redactPortalToken = (url: string): string => url.replace(/\/link(\/[^/?#\s]+){4}/gi, '/link/***');
