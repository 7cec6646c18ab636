import { createServer, type Server } from 'node:http';
import {
  type PortalLink,
  WebhookPortal,
  WebhookPortalModule,
  type WebhookPortalOptions,
} from 'nest-deliveries/webhook-portal';
import type { WebhooksOptions } from 'nest-deliveries/webhooks';
import { listen } from '../servers/listen';
import { SenderApp } from './sender-app';
import { type Platform } from '../http-platforms';

/** An application with workers and the portal. A failed message waits for an hour. */
export const startWithPortal = (
  url: string,
  {
    portal,
    webhooks,
    platform,
  }: { portal?: Partial<WebhookPortalOptions>; webhooks?: WebhooksOptions; platform?: Platform } = {},
): Promise<SenderApp> =>
  SenderApp.start(url, {
    workers: true,
    ...(platform && { platform }),
    webhooks: { endpoints: { responses: true }, ...webhooks },
    deliveries: {
      channels: { webhooks: { retry: ['1h', '2h'] } },
      imports: [WebhookPortalModule.forRoot({ name: 'Acme', baseUrl: 'http://localhost', ...portal })],
    },
  });

/** A resolver that knows no name. */
export const noNames = (): Promise<never> => Promise.reject(Object.assign(new Error('unknown'), { code: 'ENOTFOUND' }));

const entities: Record<string, string> = { amp: '&', lt: '<', gt: '>', quot: '"', '#39': "'" };

const decoded = (html: string): string =>
  html.replaceAll(/&(amp|lt|gt|quot|#39);/g, (_, name: string) => entities[name]!);

const textOf = (html: string): string =>
  decoded(html.replaceAll(/<\/?(a|bdi|code|time|b|wbr)\b[^>]*>/g, '').replaceAll(/<[^>]+>/g, ' '))
    .replaceAll(/\s+/g, ' ')
    .trim();

type Fields = Record<string, string>;

/** Reads an attribute of the first tag in some HTML. */
function attributeOf(html: string, name: string): string | undefined {
  const [, value] = new RegExp(`^[^>]*?\\s${name}="([^"]*)"`).exec(html) ?? [];
  return value && decoded(value);
}

/** The values that a browser sends for an untouched form, if this button is clicked. */
function shownValues(form: string, button: string): URLSearchParams {
  const values = new URLSearchParams();
  const controls = form.match(/<input[^>]*>|<select.*?<\/select>|<textarea.*?<\/textarea>/gs) ?? [];
  for (const control of [...controls, button]) {
    const name = attributeOf(control, 'name');
    const isUnchecked = /type="(radio|checkbox)"/.test(control) && !/\schecked/.test(control);
    if (name === undefined || isUnchecked) continue;
    const [, inner] = /<option value="([^"]*)" selected/.exec(control) ?? />\n([^<]*)<\/textarea>/.exec(control) ?? [];
    values.append(name, attributeOf(control, 'value') ?? decoded(inner ?? ''));
  }
  return values;
}

/** A page of the portal, as a browser without scripts has it. */
export class Seen {
  private constructor(
    readonly url: string,
    readonly status: number,
    readonly headers: Headers,
    readonly html: string,
  ) {}

  static async at(url: string | URL, init?: RequestInit): Promise<Seen> {
    const response = await fetch(url, init);
    return new Seen(response.url, response.status, response.headers, await response.text());
  }

  get text(): string {
    return textOf(this.html.replace(/^.*<main[^>]*>|<\/main>.*$/gs, ''));
  }

  /** Whether the browser loads it again by itself. */
  get reloads(): boolean {
    return /<noscript><meta http-equiv="refresh"/.test(this.html);
  }

  /** The text of each row of the tables with this name. */
  rows(table: string): string[] {
    const tables = this.html.matchAll(new RegExp(`aria-label="${table}">\\s*<thead>.*?<tbody>(.*?)</tbody>`, 'gs'));
    return [...tables].flatMap(([, body]) => body!.split('</tr>').slice(0, -1).map(textOf));
  }

  /** The value of an input or a text area. */
  value(id: string): string {
    const [, input, area] = new RegExp(`id="${id}"[^>]*?(?:value="([^"]*)"|>\\n([^<]*)</textarea>)`).exec(this.html)!;
    return decoded(input ?? area!);
  }

  /** The error at a field. */
  error(id: string): string | undefined {
    const [, error] = new RegExp(`id="${id}-error">(.*?)</p>`, 's').exec(this.html) ?? [];
    return error && textOf(error);
  }

  follow(label: string): Promise<Seen> {
    const links = [...this.html.matchAll(/<a [^>]*href="([^"]*)"[^>]*>(.*?)<\/a\s*>/gs)];
    const [, href] = links.find(([, , text]) => textOf(text!) === label) ?? this.lacks(label);
    return Seen.at(new URL(decoded(href!), this.url));
  }

  /** Sends the first form with this button, with its hidden fields. */
  press(label: string, fields: Fields = {}): Promise<Seen> {
    const forms = [...this.html.matchAll(/<form method="post" action="([^"]*)">(.*?)<\/form>/gs)];
    const labelOf = (form: string): string => textOf(/<button.*?<\/button\s*>/s.exec(form)![0]);
    const [, action, form] = forms.find(([, , each]) => labelOf(each!) === label) ?? this.lacks(label);
    const hidden = [...form!.matchAll(/type="hidden" name="(\w+)" value="([^"]*)"/g)];
    const values = Object.fromEntries(hidden.map(([, name, value]) => [name!, decoded(value!)]));
    return Seen.at(new URL(action!, this.url), { method: 'POST', body: new URLSearchParams({ ...values, ...fields }) });
  }

  /** Types into the fields of the form with this button, and clicks it. The other fields keep what they show. */
  click(label: string, typed: Record<string, string | string[]> = {}): Promise<Seen> {
    const buttonOf = (form: string): string | undefined =>
      form.match(/<button.*?<\/button\s*>/gs)?.find((each) => textOf(each) === label);
    const form = this.html.match(/<form.*?<\/form>/gs)?.findLast(buttonOf) ?? this.lacks(label);
    const button = buttonOf(form)!;
    const values = shownValues(form, button);
    for (const [name, value] of Object.entries(typed)) {
      values.delete(name);
      for (const each of [value].flat()) values.append(name, each);
    }
    const url = new URL(attributeOf(button, 'formaction') ?? attributeOf(form, 'action')!, this.url);
    if (attributeOf(form, 'method') === 'post') return Seen.at(url, { method: 'POST', body: values });
    return Seen.at(`${url.href}?${values.toString()}`);
  }

  reload(): Promise<Seen> {
    return Seen.at(this.url);
  }

  private lacks(label: string): never {
    throw new Error(`The page has no "${label}": ${this.text}`);
  }
}

export async function portalUrl({ app }: SenderApp, link: PortalLink, path: string): Promise<string> {
  const { pathname } = new URL(app.get(WebhookPortal).link({ timeZone: 'UTC', ...link }));
  return (await app.getUrl()) + pathname.replace(/endpoints$/, '') + path;
}

export const open = async (sender: SenderApp, link: PortalLink, path: string, init?: RequestInit): Promise<Seen> =>
  Seen.at(await portalUrl(sender, link, path), init);

/** A receiver that always gives the same answer, with a body. Close its server. */
export async function answering(status: number, body: string): Promise<{ url: string; server: Server }> {
  const server = createServer((request, response) => request.resume() && response.writeHead(status).end(body));
  return { url: `http://127.0.0.1:${await listen(server)}/hooks`, server };
}
