import type { Site } from './site';
import { type SitePage, withoutIds } from './site-page';
import { kindOf, type Step, type Visit } from './visit';

/** A form, and the way to its page. */
export interface FoundForm {
  readonly name: string;
  readonly steps: readonly Step[];
}

/** A page, and the way to it. */
export interface ReachedPage {
  readonly page: SitePage;
  readonly steps: readonly Step[];
}

/** Collects the forms of a site. Each crawl follows only the links that earlier crawls haven't seen. */
export class Crawler {
  /** Grows with each crawl. */
  readonly forms: FoundForm[] = [];
  private readonly knownLinks = new Set<string>();

  constructor(private readonly site: Site) {}

  /** Crawls from the site's first pages, and from the answer to a form if one was just sent. */
  async crawl(visit: Visit, answer?: ReachedPage): Promise<void> {
    const queue = answer ? [answer] : [];
    for (const [start, url] of visit.urls.entries()) {
      queue.push({ page: await visit.open(url), steps: [...(answer?.steps ?? []), { start }] });
    }
    const earlierLinks = new Set(this.knownLinks);
    const openedByKind = new Map<string, Set<string>>();
    for (const { page, steps } of queue) {
      for (const { name } of page.forms.filter((form) => this.site.isTried?.(form) ?? true)) {
        if (!this.forms.some((form) => form.name === name)) this.forms.push({ name, steps });
      }
      const positions = new Map<string, number>();
      for (const link of page.links) {
        const kind = kindOf(link);
        const position = positions.get(kind) ?? 0;
        positions.set(kind, position + 1);
        const label = withoutIds(link.label);
        const signature = `${label} ${kind}`;
        this.knownLinks.add(signature);
        if (earlierLinks.has(signature) || !this.isInside(link.url, visit)) continue;

        const opened = openedByKind.get(kind) ?? new Set();
        const address = link.url.pathname + link.url.search;
        if (opened.has(address) || opened.size >= (this.site.pagesPerKind ?? 4)) continue;
        openedByKind.set(kind, opened.add(address));
        queue.push({ page: await visit.open(link.url), steps: [...steps, { link: kind, label, position }] });
      }
    }
  }

  private isInside(url: URL, visit: Visit): boolean {
    return visit.urls.some(({ origin }) => origin === url.origin) && (this.site.includes?.(url) ?? true);
  }
}
