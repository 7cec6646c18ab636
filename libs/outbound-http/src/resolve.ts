import { IPv4 } from 'ipaddr.js';
import { canonicalText, readAddress } from './address-policy/address';
import { type AddressRules, judgeAddress } from './address-policy/classify-address';
import type { Destination } from './address-policy/read-destination';
import type { RefusalReason } from './address-policy/address-tables';

/** An address that this attempt may connect to. */
export interface CheckedAddress {
  /** As returned by the resolver. This text is used to connect. */
  address: string;
  /** A unique text for each destination, to compare with a socket's remote address. */
  canonical: string;
}

export type Resolution =
  | { type: 'resolved'; addresses: readonly CheckedAddress[] }
  | { type: 'refused'; reason: RefusalReason; address?: string }
  /** The resolver failed or found no address. This may be temporary, so a retry makes sense. */
  | { type: 'unresolved'; kind: string };

/** No normal receiver has more addresses than this. A longer list could be used to scan many targets. */
const MAX_ADDRESSES = 16;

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
    return { type: 'unresolved', kind: `dns:${codeOf(error)}` };
  }
  const native = ignoreDns64 ? answers.filter((address) => !isTranslatedTwin(address, rules)) : [];
  return judgeAnswers(native.length > 0 ? native : answers, rules);
}

/**
 * Whether DNS64 (RFC 6147) made this refused address from an allowed IPv4 address. That address need not be in the same
 * answer, since name servers rotate their records between two queries.
 */
function isTranslatedTwin(address: string, rules: AddressRules): boolean {
  if (!address.includes(':')) return false;
  const verdict = judgeAddress(address, rules);
  if (verdict.allowed || (verdict.reason !== 'nat64' && verdict.reason !== 'nat64-local')) return false;
  return judgeAddress(new IPv4(readAddress(address)!.toByteArray().slice(12)).toString(), rules).allowed;
}

/** A literal needs no DNS lookup, and its address was checked with the URL. */
export function resolveLiteral(destination: Destination): Resolution {
  return { type: 'resolved', addresses: [checked(destination.hostname)] };
}

function judgeAnswers(answers: readonly string[], rules: AddressRules): Resolution {
  if (answers.length === 0) {
    return { type: 'unresolved', kind: 'dns:no-addresses' };
  }
  if (answers.length > MAX_ADDRESSES) {
    return { type: 'refused', reason: 'too-many-addresses' };
  }
  for (const address of answers) {
    const verdict = judgeAddress(address, rules);
    if (!verdict.allowed) {
      return { type: 'refused', reason: verdict.reason, address };
    }
  }
  return { type: 'resolved', addresses: answers.map(checked) };
}

function checked(address: string): CheckedAddress {
  // Only IPv6 has several valid spellings.
  const parsed = address.includes(':') ? readAddress(address) : undefined;
  return { address, canonical: parsed ? canonicalText(parsed) : address };
}

function codeOf(error: unknown): string {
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
