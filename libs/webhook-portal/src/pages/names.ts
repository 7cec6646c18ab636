import type { WebhookEndpoint } from 'nest-deliveries/webhooks';
import type { Html } from '../../../pages/src';
import { html } from '../../../pages/src';
import { given, type View } from './view';

type Named = Pick<WebhookEndpoint, 'description' | 'url' | 'id'>;

function addressOf({ url, id }: Named): string {
  if (url === undefined) return id;
  const { host, pathname } = new URL(url);
  return host + pathname.replace(/^\/$/, '');
}

/** The description, or the host and path of the URL. */
export const titleOf = (endpoint: Named): string => endpoint.description || addressOf(endpoint);

/** Names by id. Equal titles get the address, or else the end of the id. */
export function namesOf(endpoints: readonly Named[]): ReadonlyMap<string, string> {
  const withAddress = (each: Named): string =>
    each.description ? `${each.description} (${addressOf(each)})` : addressOf(each);
  const levels = [titleOf, withAddress].map((nameOf) => endpoints.map(nameOf));
  return new Map(
    endpoints.map((endpoint, at) => {
      const unique = levels.find((names) => names.indexOf(names[at]!) === names.lastIndexOf(names[at]!));
      return [endpoint.id, unique?.[at] ?? `${titleOf(endpoint)} (…${endpoint.id.slice(-6)})`];
    }),
  );
}

export const endpointLink = ({ root }: View, endpoint: Named, name: string = titleOf(endpoint)): Html =>
  html`<a href="${root}endpoints/${endpoint.id}">${given(name)}</a>`;

/** @param endpointId whose format the page shows the body in */
export const messageLink = ({ root }: View, id: string, label: string = id, endpointId?: string): Html =>
  html`<a href="${root}messages/${id}${endpointId && `?endpoint=${endpointId}`}">${given(label)}</a>`;
