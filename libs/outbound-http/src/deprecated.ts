import type { RefusalReason } from './address-policy/address-tables';

/**
 * An IP address that the client refused to connect to, and the reason.
 *
 * @deprecated The second argument of `new OutboundHttp` now gets a sentence for the log.
 */
export interface RefusedDestination {
  reason: RefusalReason;
  address: string;
}
