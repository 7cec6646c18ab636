import { IPv4, parseCIDR } from 'ipaddr.js';
import { type Address, type Block, type BlockVerdict, embeddedIPv4, holds, type Range, readAddress } from './address';
import { ipv4Table, ipv6Table, type Verdict } from './address-tables';
import { type AddressReason } from './address';

/**
 * Selects which IP addresses requests may reach. `registry` allows what the IANA registries call globally reachable.
 * `strict` also refuses all translation and transition ranges, anycast services, AS112, AMT, ORCHIDv2, drone
 * identifiers and everything outside 2000::/3.
 */
export type Profile = 'registry' | 'strict';

/**
 * The rules that decide which IP addresses are allowed. `deny` takes precedence over `allow`, and both over the
 * profile.
 */
export interface AddressRules {
  profile: Profile;
  deny: readonly Range[];
  allow: readonly Range[];
}

/** Decides whether a profile allows an IP address. It uses no configured ranges and makes no DNS lookup. */
export function classifyAddress(address: string, options: { profile: Profile }): Verdict {
  return judgeAddress(address, { profile: options.profile, deny: [], allow: [] });
}

/** Decides whether the rules allow an IP address that comes from a URL or a resolver. */
export function judgeAddress(text: string, rules: AddressRules): { allowed: true } | Refused {
  const address = readAddress(text);
  if (!address) {
    return { allowed: false, reason: text.includes('%') ? 'zone-id' : 'not-an-address' };
  }
  const inner = embeddedIPv4(address);
  // A denied IPv4 address is also denied when embedded in an IPv6 address.
  if (holds(rules.deny, address) || (inner && holds(rules.deny, inner))) {
    return { allowed: false, reason: 'denied-by-operator' };
  }
  if (holds(rules.allow, address)) {
    return { allowed: true };
  }
  const verdict = lookUp(address, rules.profile);
  const decided = verdict === 'embedded-ipv4' && inner ? lookUp(inner, rules.profile) : verdict;
  if (decided === 'allowed') {
    return { allowed: true };
  }
  /* istanbul ignore if -- only reached if a row is added to the tables but not to embeddedIPv4 */
  if (decided === 'embedded-ipv4') {
    return { allowed: false, reason: 'reserved' };
  }
  return { allowed: false, reason: decided };
}

/** The verdict on an IP address that requests must not reach. */
interface Refused {
  allowed: false;
  reason: AddressReason;
}

/** A row of an address table with its CIDR range parsed, ready for matching. */
interface Row extends Range {
  registry: BlockVerdict;
  strict: BlockVerdict;
}

/** Returns the profile's verdict on the most specific block that contains the address. */
function lookUp(address: Address, profile: Profile): BlockVerdict {
  const rows = address instanceof IPv4 ? ipv4Rows : ipv6Rows;
  const row = rows.find((range) => address.match(range.network, range.bits));
  return row?.[profile] ?? /* istanbul ignore next -- both tables end with a row for all addresses */ 'reserved';
}

/** Parses an address table and sorts it by descending prefix length, so that the first match is the most specific. */
function longestPrefixFirst(table: readonly Block[]): Row[] {
  const rows = table.map(({ block, registry, strict }) => {
    const [network, bits] = parseCIDR(block);
    return { network, bits, registry, strict };
  });
  return rows.toSorted((a, b) => b.bits - a.bits);
}

/** The parsed IPv4 address table, most specific block first. */
const ipv4Rows = longestPrefixFirst(ipv4Table);
/** The parsed IPv6 address table, most specific block first. */
const ipv6Rows = longestPrefixFirst(ipv6Table);
