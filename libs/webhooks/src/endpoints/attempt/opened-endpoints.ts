import { BoundedMap } from '../../../../utils/src';
import type { WebhookKeyring } from '../../core/seal/keyring';
import { type EndpointContent, type EndpointIdentity, openContent } from '../endpoint/endpoint-store';
import { type EndpointKeys, type EndpointScheme, currentSigningKeys } from '../endpoint/secrets';

/** The columns of an endpoint that an attempt reads. `sealed` and `schemes` are JSON, parsed only after a change. */
export type SealedEndpointColumns = Readonly<Record<'id' | 'tenant' | 'sealed' | 'schemes', string>>;

/** A decrypted endpoint, with the keys that sign its requests now. */
export interface OpenedEndpoint extends EndpointIdentity, Omit<EndpointContent, 'secrets'> {
  readonly schemes: readonly EndpointScheme[];
  readonly keys: EndpointKeys;
}

/** A decrypted endpoint in the cache, with the row that it came from and its expiry. */
interface CachedEndpoint extends OpenedEndpoint {
  readonly row: SealedEndpointColumns;
  /** When the first of the keys expires, in ms since 1970. */
  readonly until: number;
}

/** The capacity of the cache: enough for the endpoints in use at a time. Each takes about 2 KB. */
const maxCachedEndpoints = 5_000;

/** Decrypts endpoints, and caches their URLs and keys until their rows change or a secret expires. */
export class EndpointCache {
  /** The cached endpoints. The `#` hides their secrets from `inspect`. */
  readonly #byId = new BoundedMap<string, CachedEndpoint>(maxCachedEndpoints);

  constructor(private readonly keyring: WebhookKeyring) {}

  /**
   * Returns the decrypted endpoint of a row, from the cache if possible.
   *
   * @param row includes the database's time in ms since 1970, which decides which secrets are valid
   * @throws SealBrokenError
   */
  open(row: SealedEndpointColumns & { readonly now: number }): OpenedEndpoint {
    const { now } = row;
    const cached = this.#byId.get(row.id);
    if (cached && now < cached.until && isSameRow(cached.row, row)) return cached;
    this.#byId.delete(row.id);
    const { id, tenant, sealed, schemes } = row;
    const { secrets, ...content } = openContent(this.keyring, { id, tenant, sealed: JSON.parse(sealed) });
    const parsedSchemes = JSON.parse(schemes) as readonly EndpointScheme[];
    const opened: CachedEndpoint = {
      ...content,
      id,
      tenant,
      schemes: parsedSchemes,
      keys: currentSigningKeys(secrets, parsedSchemes, now),
      // A copy of the row, without the message that was read with it.
      row: { id, tenant, sealed, schemes },
      until: firstExpiry(secrets, now),
    };
    this.#byId.set(row.id, opened);
    return opened;
  }
}

/** Whether a cached endpoint still matches its row. The tenant counts too, because the sealed value is bound to it. */
const isSameRow = (a: SealedEndpointColumns, b: SealedEndpointColumns): boolean =>
  a.tenant === b.tenant && a.sealed === b.sealed && a.schemes === b.schemes;

/** Returns when the next of the valid secrets expires, in ms since 1970, or `Infinity` if none will. */
const firstExpiry = (secrets: EndpointContent['secrets'], now: number): number =>
  Math.min(...secrets.map(({ expiresAt = Infinity }) => (expiresAt > now ? expiresAt : Infinity)));
