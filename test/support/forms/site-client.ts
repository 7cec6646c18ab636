import { SitePage } from './site-page';

/** Requests pages as a browser without scripts does: it keeps cookies, and follows redirects within the site. */
export class SiteClient {
  private readonly cookies = new Map<string, string>();

  /** @param cookie The value of a `Cookie` header to begin with */
  constructor(cookie = '') {
    for (const pair of cookie.split('; ').filter(Boolean)) this.store(pair);
  }

  /** Opens a page, or posts a form if there is a body. */
  async open(url: URL, body?: URLSearchParams): Promise<SitePage> {
    const cookie = [...this.cookies.values()].join('; ');
    const headers = { accept: 'text/html', cookie, ...(body && { origin: url.origin }) };
    const response = await fetch(url, { headers, redirect: 'manual', ...(body && { method: 'POST', body }) });
    for (const line of response.headers.getSetCookie()) this.store(line);
    // Downloads and event streams have no forms, and may never end.
    const isRead = !response.ok || response.headers.get('content-type')?.startsWith('text/html');
    const html = isRead ? await response.text() : ((await response.body?.cancel()) ?? '');
    const location = response.headers.get('location');
    const next = location === null ? undefined : new URL(location, url);
    return next?.origin === url.origin ? this.open(next) : new SitePage(url, response.status, html);
  }

  private store(line: string): void {
    const pair = line.split(';')[0]!;
    const name = pair.split('=')[0]!;
    if (/max-age=0/i.test(line)) this.cookies.delete(name);
    else this.cookies.set(name, pair);
  }
}
