import { hourMs } from '../../../utils/src';

/** The cap of a period's end, in ms since 1970. It keeps an open period within the 48 bits of time in a UUIDv7. */
const maxTimestampMs = 2 ** 47;

/**
 * The lowest and the highest id of what was recorded in a period, since ids start with that time. The clocks of
 * recording processes and of PostgreSQL may differ by up to an hour. The arguments are ms since 1970.
 */
export const idsBetween = (from: number, until: number): { readonly from: string; readonly until: string } => ({
  from: lowestIdAt(from - hourMs),
  until: lowestIdAt(Math.min(maxTimestampMs, until) + hourMs),
});

/** The lowest UUIDv7 of a millisecond (RFC 9562, section 5.7). */
function lowestIdAt(ms: number): string {
  const hex = Math.max(0, ms).toString(16).padStart(12, '0');
  return `${hex.slice(0, 8)}-${hex.slice(8)}-0000-0000-000000000000`;
}

/** The ids just below and just above this one. */
export function idsAround(id: string): { readonly from: string; readonly until: string } {
  const beside = (step: bigint): string =>
    (BigInt(`0x${id.replaceAll('-', '')}`) + step).toString(16).padStart(32, '0');
  return { from: beside(-1n), until: beside(1n) };
}
