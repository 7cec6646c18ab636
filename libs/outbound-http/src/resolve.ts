import { IPv4 } from 'ipaddr.js';
import { canonicalText, readAddress } from './address-policy/address';
import { type AddressRules, judgeAddress } from './address-policy/classify-address';
import type { Destination } from './address-policy/read-destination';
import type { RefusalReason } from './address-policy/address-tables';

/** An address that this attempt may connect to. */
export interface CheckedAddress {
  /** The address as the resolver returned it. The socket connects to this text. */
  address: string;
  /** The canonical spelling of the address, to compare with a socket's remote address. */
  canonical: string;
}

/** The result of resolving a host name: its checked addresses, a refusal, or a DNS failure. */
export type Resolution =
  | { type: 'resolved'; addresses: readonly CheckedAddress[] }
  | { type: 'refused'; reason: RefusalReason; address?: string }
  /** The resolver failed or found no address. This may be temporary, so a retry makes sense. */
  | { type: 'unresolved'; kind: string };

/**
 * The maximum number of addresses that a host name may resolve to. No normal receiver has more, and a longer list could
 * be used to scan many targets.
 */
const maxAddressesPerHost = 16;

/** Resolves a destination once and checks every address. A single refused address refuses the destination. */
export async function resolveDestination(
  destination: Destination,
  rules: AddressRules,
  resolver: Resolver,
  signal?: AbortSignal,
  ignoreDns64 = false,
): Promise<Resolution> {
  let answers: readonly string[];
  try {
    answers = await resolver(destination.hostname, signal);
  } catch (error) {
    return { type: 'unresolved', kind: `dns:${dnsErrorCode(error)}` };
  }
  const native = ignoreDns64 ? answers.filter((address) => !isDns64OfAllowedAddress(address, rules)) : [];
  return judgeAnswers(native.length > 0 ? native : answers, rules);
}

/**
 * Whether DNS64 (RFC 6147) made this refused address from an allowed IPv4 address. That address need not be in the same
 * answer, since name servers rotate their records between two queries.
 */
function isDns64OfAllowedAddress(address: string, rules: AddressRules): boolean {
  if (!address.includes(':')) return false;
  const verdict = judgeAddress(address, rules);
  if (verdict.allowed || (verdict.reason !== 'nat64' && verdict.reason !== 'nat64-local')) return false;
  const embedded = new IPv4(readAddress(address)!.toByteArray().slice(12));
  return judgeAddress(embedded.toString(), rules).allowed;
}

/** Returns the address of a destination whose host is an IP literal, which was already checked with the URL. */
export function resolveLiteral(destination: Destination): Resolution {
  return { type: 'resolved', addresses: [toCheckedAddress(destination.hostname)] };
}

/** Checks the addresses that a resolver returned: there must be at least one, not too many, and all allowed. */
function judgeAnswers(answers: readonly string[], rules: AddressRules): Resolution {
  if (answers.length === 0) {
    return { type: 'unresolved', kind: 'dns:no-addresses' };
  }
  if (answers.length > maxAddressesPerHost) {
    return { type: 'refused', reason: 'too-many-addresses' };
  }
  for (const address of answers) {
    const verdict = judgeAddress(address, rules);
    if (!verdict.allowed) {
      return { type: 'refused', reason: verdict.reason, address };
    }
  }
  return { type: 'resolved', addresses: answers.map(toCheckedAddress) };
}

/** Pairs an allowed address with its canonical spelling. */
function toCheckedAddress(address: string): CheckedAddress {
  // Only IPv6 has several valid spellings.
  const parsed = address.includes(':') ? readAddress(address) : undefined;
  return { address, canonical: parsed ? canonicalText(parsed) : address };
}

/** Returns the code of a resolver's error if it is safe to store, and otherwise `failed`. */
function dnsErrorCode(error: unknown): string {
  const code = typeof error === 'object' && error !== null && 'code' in error ? String(error.code) : 'failed';
  return /^[\w.-]{1,60}$/.test(code) ? code : 'failed';
}

/**
 * Resolves a host name to all its addresses, in the order in which to try them. Called once per attempt, and never for
 * literals. If it rejects with a `code`, the attempt ends with the kind `dns:<code>`. Return an empty list if there is
 * no address. It needs no separate time limit: the attempt's connect timeout applies, and `signal` aborts when the
 * result is no longer needed.
 */
export type Resolver = (hostname: string, signal?: AbortSignal) => Promise<readonly string[]>;
