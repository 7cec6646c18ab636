import type { Site, Tab } from './site';
import { SiteClient } from './site-client';
import { bodyOf, type Field, type Form, type Link, type SitePage, withoutIds } from './site-page';

/** One move of a user. It has no ids, so that it can be repeated after the site's data was reset. */
export type Step =
  | { readonly start: number }
  | { readonly link: string; readonly label: string; readonly position: number }
  | { readonly form: string };

/** The path and query of a link, without ids. */
export const kindOf = ({ url }: Link): string =>
  withoutIds(url.pathname + url.search.replaceAll(/=[^&]*\d[^&]*/g, '=#'));

/** One user's way through a site that was just reset. */
export class Visit {
  private constructor(
    private readonly site: Site,
    private readonly client: SiteClient,
    readonly urls: readonly URL[],
  ) {}

  static async begin(site: Site): Promise<Visit> {
    const { urls, cookie } = await site.start();
    await site.settle?.();
    const parsed = urls.map((url) => new URL(url));
    return new Visit(site, new SiteClient(cookie), parsed);
  }

  open(url: URL): Promise<SitePage> {
    return this.client.open(url);
  }

  /** Takes the steps. Returns the last page, and a function that gets the same page in another tab. */
  async walk(steps: readonly Step[]): Promise<{ page: SitePage; again: () => Promise<SitePage> }> {
    let page!: SitePage;
    let again!: () => Promise<SitePage>;
    for (const step of steps) {
      if ('form' in step) {
        const form = formOn(page, step.form);
        const answer = await this.send(form);
        // A page that answers a form without a redirect, such as a confirmation, has no URL to open it by.
        again = answer.url === form.action ? () => this.send(form) : () => this.open(answer.url);
        page = await this.settled(answer, form);
      } else {
        const url = 'start' in step ? this.urls[step.start]! : linkOn(page, step).url;
        again = () => this.open(url);
        page = await again();
      }
    }
    return { page, again };
  }

  /** Fills in a form and sends it. */
  send(form: Form, tab: Tab = 'checked'): Promise<SitePage> {
    const filled = form.fields.map((field): Field => {
      const entry = field.type === 'hidden' ? undefined : this.site.fill?.(field, form, tab);
      if (typeof entry === 'boolean') return { ...field, isSent: entry };
      return { ...field, value: entry ?? field.value };
    });
    return this.client.open(form.action, bodyOf(filled));
  }

  /** Waits for the site's background work, and returns the answer to a form as it is then. */
  async settled(answer: SitePage, form: Form): Promise<SitePage> {
    if (!this.site.settle) return answer;
    await this.site.settle();
    return answer.url === form.action ? answer : this.open(answer.url);
  }

  /** Returns the site's state, after its background work. */
  async state(): Promise<unknown> {
    await this.site.settle?.();
    return JSON.parse(JSON.stringify(await this.site.state()));
  }
}

export function formOn(page: SitePage, name: string): Form {
  const form = page.forms.find((each) => each.name === name);
  if (!form) throw new Error(`After a new start, ${page.url.href} lacks the form "${name}": ${page.text}`);
  return form;
}

/** Finds the link again: by its label if the rows of a list have changed places, or else by its position. */
function linkOn(page: SitePage, { link: kind, label, position }: Extract<Step, { link: string }>): Link {
  const links = page.links.filter((each) => kindOf(each) === kind);
  const link = [links[position], ...links].find((each) => each && withoutIds(each.label) === label) ?? links[position];
  if (!link) throw new Error(`After a new start, ${page.url.href} lacks a link to ${kind}: ${page.text}`);
  return link;
}
