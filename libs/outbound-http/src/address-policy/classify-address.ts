import { IPv4, parseCIDR } from 'ipaddr.js';
import { type Address, type Block, type BlockVerdict, embeddedIPv4, holds, type Range, readAddress } from './address';
import { ipv4Table, ipv6Table, type Verdict } from './address-tables';
import { type AddressReason } from './address';

/**
 * `registry` allows what the IANA registries call globally reachable. `strict` also refuses all translation and
 * transition ranges, anycast services, AS112, AMT, ORCHIDv2, drone identifiers and everything outside 2000::/3.
 */
export type Profile = 'registry' | 'strict';

/** The rules for addresses. `deny` takes precedence over `allow`, and both over the profile. */
export interface AddressRules {
  profile: Profile;
  deny: readonly Range[];
  allow: readonly Range[];
}

/** Judges an address literal by a profile, without configured ranges or DNS lookups. */
export function classifyAddress(address: string, options: { profile: Profile }): Verdict {
  return judgeAddress(address, { profile: options.profile, deny: [], allow: [] });
}

/** Judges an address literal from a URL or a resolver. */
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

interface Refused {
  allowed: false;
  reason: AddressReason;
}

interface Row extends Range {
  registry: BlockVerdict;
  strict: BlockVerdict;
}

function lookUp(address: Address, profile: Profile): BlockVerdict {
  const row = (address instanceof IPv4 ? ipv4Rows : ipv6Rows).find((range) => address.match(range.network, range.bits));
  return row?.[profile] ?? /* istanbul ignore next -- both tables end with a row for all addresses */ 'reserved';
}

function longestPrefixFirst(table: readonly Block[]): Row[] {
  const rows = table.map(({ block, registry, strict }) => {
    const [network, bits] = parseCIDR(block);
    return { network, bits, registry, strict };
  });
  return rows.toSorted((a, b) => b.bits - a.bits);
}

const ipv4Rows = longestPrefixFirst(ipv4Table);
const ipv6Rows = longestPrefixFirst(ipv6Table);
