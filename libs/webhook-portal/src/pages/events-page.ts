import type { CatalogEntry } from 'nest-deliveries/webhooks';
import { badge, card, heading, html, type Html, type HtmlValue, readableText } from '../../../pages/src';
import { block, empty, type Page, paragraph, type View } from './view';

/** The headers with which the application's default format sends an event type. Undefined without such a format. */
export type ExampleOf = (
  type: string,
) => { readonly contentType: string; readonly headerNames: readonly string[] | undefined } | undefined;

/** The event catalogue. */
export function eventsPage(view: View, catalog: readonly CatalogEntry[], exampleOf: ExampleOf): Page {
  const { t, name } = view;
  const entries =
    catalog.length > 0
      ? card(
          { isFlush: true },
          catalog.map((each) => entry(view, each, exampleOf)),
        )
      : empty(paragraph(t('noEvents')));
  const top = heading({ title: t('events'), details: [t('eventsText', { name })] });
  return { title: t('events'), nav: 'events', body: html`${top}${entries}` };
}

function entry(view: View, catalogEntry: CatalogEntry, exampleOf: ExampleOf): Html {
  const { t, root, canManage } = view;
  const { type, description, deprecated } = catalogEntry;
  const subscribe =
    canManage &&
    !deprecated &&
    html`<a class="button slim" href="${root}endpoints/new?type=${type}">${t('subscribe')}</a>`;
  return html`<article id="${type}" class="event">
    <header>
      <h2><code>${type}</code> ${deprecated && badge('plain', t('deprecated'))}</h2>
      ${subscribe}
    </header>
    <p><bdi>${description}</bdi></p>
    ${bodySections(view, catalogEntry)}${headersSection(view, exampleOf(type))}
  </article>`;
}

const section = (label: Html, text: string): Html =>
  html`<details>
    <summary>${label}</summary>
    ${block(text)}
  </details>`;

/** The body of a format has no schema, because the catalogue only describes `data`. */
function bodySections({ t }: View, { type, example, exampleBody, schema }: CatalogEntry): HtmlValue {
  if (exampleBody !== undefined) return exampleBody !== null && section(t('example'), readableText(exampleBody));
  const envelope = { type, timestamp: '2026-01-31T12:00:00.000Z', data: example };
  return [
    section(t('example'), JSON.stringify(envelope, undefined, 2)),
    schema && section(t('schema'), JSON.stringify(schema, undefined, 2)),
  ];
}

/** The values are left out, because they can be secrets. */
function headersSection({ t }: View, request: ReturnType<ExampleOf>): HtmlValue {
  if (!request?.headerNames) return false;
  const lines = [`Content-Type: ${request.contentType}`, ...request.headerNames.map((name) => `${name}: …`)];
  return section(t('requestHeaders'), lines.join('\n'));
}
