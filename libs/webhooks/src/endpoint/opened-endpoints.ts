import type { WebhookKeyring } from '../seal/keyring';
import { type EndpointContent, type EndpointName, openContent } from './endpoint-store';
import { type EndpointKeys, type EndpointScheme, keysOf } from './secrets';

/** What a send reads of an endpoint. `sealed` and `schemes` are JSON, which is only parsed if it has changed. */
export type TargetRow = Readonly<Record<'id' | 'tenant' | 'sealed' | 'schemes', string>>;

/** What a send needs of an endpoint. */
export interface OpenedEndpoint extends EndpointName, Omit<EndpointContent, 'secrets'> {
  readonly schemes: readonly EndpointScheme[];
  readonly keys: EndpointKeys;
}

interface Opened extends OpenedEndpoint {
  readonly row: TargetRow;
  /** When the first of the keys expires, in ms since 1970. */
  readonly until: number;
}

/** Enough for the endpoints in use at a time. Each takes about 2 KB. */
const mostOpened = 5_000;

/**
 * Decrypts endpoints, and keeps their URLs and keys in memory until their rows change. `#byId` hides them from
 * `inspect`.
 */
export class OpenedEndpoints {
  readonly #byId = new Map<string, Opened>();

  constructor(private readonly keyring: WebhookKeyring) {}

  /**
   * @param row with the database's time in ms since 1970, which decides which secrets are valid
   * @throws SealBrokenError
   */
  open(row: TargetRow & { readonly now: number }): OpenedEndpoint {
    const { now } = row;
    const known = this.#byId.get(row.id);
    if (known && now < known.until && isSame(known.row, row)) return known;
    this.#byId.delete(row.id);
    const { id, tenant, sealed, schemes } = row;
    const { secrets, ...content } = openContent(this.keyring, { id, tenant, sealed: JSON.parse(sealed) });
    const parsedSchemes = JSON.parse(schemes) as readonly EndpointScheme[];
    const opened: Opened = {
      ...content,
      id,
      tenant,
      schemes: parsedSchemes,
      keys: keysOf(secrets, parsedSchemes, now),
      // A copy of the row, without the message that was read with it.
      row: { id, tenant, sealed, schemes },
      until: firstExpiry(secrets, now),
    };
    this.#byId.set(row.id, opened);
    if (this.#byId.size > mostOpened) this.#byId.delete(this.#byId.keys().next().value!);
    return opened;
  }
}

/** The tenant counts too: a sealed value is bound to it, and can't be opened for another one. */
const isSame = (a: TargetRow, b: TargetRow): boolean =>
  a.tenant === b.tenant && a.sealed === b.sealed && a.schemes === b.schemes;

const firstExpiry = (secrets: EndpointContent['secrets'], now: number): number =>
  Math.min(...secrets.map(({ expiresAt = Infinity }) => (expiresAt > now ? expiresAt : Infinity)));
