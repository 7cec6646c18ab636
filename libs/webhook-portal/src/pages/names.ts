import { html, type Html } from '../../../pages/src';
import type { WebhookEndpoint } from '../../../webhooks/src';
import { isolatedText, joined, type View } from './view';

/** The fields from which the display name of an endpoint is made. */
type NameableEndpoint = Pick<WebhookEndpoint, 'description' | 'url' | 'id'>;

/** Returns the host and path of an endpoint's URL, or its id if the URL can't be read. */
function hostAndPath({ url, id }: NameableEndpoint): string {
  if (url === undefined) return id;
  const { host, pathname } = new URL(url);
  return host + pathname.replace(/^\/$/, '');
}

/** Lets lines break at the punctuation of a URL. Otherwise, a long one breaks in the middle of a word. */
export const breakableUrl = (text: string): Html => joined(text.split(/(?<=[^/])(?=[/.?&=]\S)/), html`<wbr />`);

/** Renders the name of an endpoint, which may contain its address. */
export const endpointName = (name: string): Html => html`<bdi>${breakableUrl(name)}</bdi>`;

/** The title of an endpoint: its description, or else the host and path of its URL. */
export const endpointTitle = (endpoint: NameableEndpoint): string => endpoint.description || hostAndPath(endpoint);

/** Maps endpoint ids to distinct display names. Equal titles get the address, or else the end of the id. */
export function endpointNames(endpoints: readonly NameableEndpoint[]): ReadonlyMap<string, string> {
  const withAddress = (endpoint: NameableEndpoint): string =>
    endpoint.description ? `${endpoint.description} (${hostAndPath(endpoint)})` : hostAndPath(endpoint);
  const titles = endpoints.map(endpointTitle);
  const longTitles = endpoints.map(withAddress);
  const isUnique = (name: string, names: readonly string[]): boolean => names.indexOf(name) === names.lastIndexOf(name);
  const distinctName = (endpoint: NameableEndpoint): string => {
    const title = endpointTitle(endpoint);
    if (isUnique(title, titles)) return title;
    const longTitle = withAddress(endpoint);
    return isUnique(longTitle, longTitles) ? longTitle : `${title} (…${endpoint.id.slice(-6)})`;
  };
  return new Map(endpoints.map((endpoint) => [endpoint.id, distinctName(endpoint)]));
}

export const endpointLink = (
  { root }: View,
  endpoint: NameableEndpoint,
  name: string = endpointTitle(endpoint),
): Html => html`<a href="${root}endpoints/${endpoint.id}">${endpointName(name)}</a>`;

/**
 * Renders a link to the page of a message.
 *
 * @param endpointId the endpoint in whose format that page shows the body
 */
export const messageLink = ({ root }: View, id: string, label: string = id, endpointId?: string): Html =>
  html`<a href="${root}messages/${id}${endpointId && `?endpoint=${endpointId}`}">${isolatedText(label)}</a>`;
