import { WebhookInputError } from '../../core/errors';
import type { EndpointContent } from './endpoint-store';
import type { EndpointChanges } from './endpoint-views';
import { readHeaders } from './read-headers';

/**
 * Returns an endpoint's custom headers after an update, with the stored value for each `true`. Stored values are never
 * sent to another host, because a user who can't read them could receive them by changing the URL.
 *
 * @throws WebhookInputError
 */
export function headersAfterUpdate(
  { headers, url }: EndpointChanges,
  { headers: stored, url: oldUrl }: EndpointContent,
): Readonly<Record<string, string>> {
  const isMoved = url !== undefined && new URL(url).origin !== new URL(oldUrl).origin;
  if (headers === undefined && !isMoved) return stored;
  const requestedHeaders = headers ?? Object.fromEntries(Object.keys(stored).map((name) => [name, true as const]));
  const refuse = (rule: string): never => {
    throw new WebhookInputError('headers', rule, 'headers');
  };
  const resolvedHeaders = Object.fromEntries(
    Object.entries(requestedHeaders).map(([name, value]) => {
      if (value !== true) return [name, value];
      const storedValue = Object.hasOwn(stored, name) ? stored[name] : undefined;
      if (storedValue === undefined) return refuse(`given with their values; there is none for ${name}`);
      if (isMoved) refuse('given again with their values, since the URL has another host');
      return [name, storedValue];
    }),
  );
  return readHeaders(resolvedHeaders, false);
}
