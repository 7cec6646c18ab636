import { NIL } from 'uuid';
import type { QueueSeam } from '../../../../queue/src';
import { SealBrokenError, type WebhookKeyring } from '../../core/seal/keyring';
import { type EndpointRow, openContent } from '../endpoint/endpoint-store';

/** How many endpoints a search by host decrypts between two statements, so that the process stays responsive. */
const pageSize = 500;

/** Reads the next page of all tenants' sealed endpoints. $1 after this id */
const endpointPageSql = (schema: string): string =>
  `SELECT e.id, e.tenant, e.sealed FROM ${schema}.webhook_endpoints e WHERE e.id > $1 ORDER BY e.id LIMIT ${pageSize}`;

/** The columns from which the search by host decrypts an endpoint's URL. */
type SealedEndpointRow = Pick<EndpointRow, 'id' | 'tenant' | 'sealed'>;

/** Parses an operator's search text as a URL. Returns undefined unless it is a URL, or a host with a dot. */
function parseHostOrUrl(text: string): URL | undefined {
  const isHost = /^(?:[^\s@/:]+\.[^\s@/:]+|localhost|\[[\da-f:]+\])(?::\d+)?(?:\/|$)/i.test(text);
  const url = isHost ? `https://${text}` : text;
  return /^https?:\/\//i.test(url) && URL.canParse(url) ? new URL(url) : undefined;
}

/** Decrypts an endpoint's URL. Returns undefined if the keyring can't open it. */
function tryDecryptUrl(keyring: WebhookKeyring, row: SealedEndpointRow): URL | undefined {
  try {
    return new URL(openContent(keyring, row).url);
  } catch (error) {
    if (error instanceof SealBrokenError) return undefined;
    throw error;
  }
}

/**
 * Finds the endpoints at a host (`isExact`) or at its subdomains. URLs are only stored encrypted, so this decrypts one
 * endpoint after the other.
 */
export async function findEndpointsByHost(
  { database, schema }: Pick<QueueSeam, 'schema' | 'database'>,
  keyring: WebhookKeyring,
  text: string,
  limit: number,
): Promise<{ lane: string; isExact: boolean }[]> {
  const wanted = parseHostOrUrl(text);
  const found: { lane: string; isExact: boolean }[] = [];
  if (!wanted) return found;
  for (let after: string | undefined = NIL; after !== undefined && found.length < limit;) {
    const rows: SealedEndpointRow[] = await database.rows<SealedEndpointRow>(endpointPageSql(schema), [after]);
    for (const row of rows) {
      const url = tryDecryptUrl(keyring, row);
      if (!url || (wanted.port !== '' && url.port !== wanted.port)) continue;
      const isExact = url.hostname === wanted.hostname;
      if (isExact || url.hostname.endsWith(`.${wanted.hostname}`)) found.push({ lane: row.id, isExact });
    }
    after = rows[pageSize - 1]?.id;
  }
  return found.slice(0, limit);
}
