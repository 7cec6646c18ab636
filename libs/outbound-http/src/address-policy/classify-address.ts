import { IPv4, parseCIDR } from 'ipaddr.js';
import {
  type Address,
  type Block,
  type BlockVerdict,
  embeddedIPv4,
  rangesContain,
  type Range,
  readAddress,
} from './address';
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
export function judgeAddress(text: string, rules: AddressRules): { allowed: true } | AddressRefusal {
  const address = readAddress(text);
  if (!address) {
    return { allowed: false, reason: text.includes('%') ? 'zone-id' : 'not-an-address' };
  }
  const embedded = embeddedIPv4(address);
  // A denied IPv4 address is also denied when embedded in an IPv6 address.
  if (rangesContain(rules.deny, address) || (embedded && rangesContain(rules.deny, embedded))) {
    return { allowed: false, reason: 'denied-by-operator' };
  }
  if (rangesContain(rules.allow, address)) {
    return { allowed: true };
  }
  const verdict = findBlockVerdict(address, rules.profile);
  const finalVerdict = verdict === 'embedded-ipv4' && embedded ? findBlockVerdict(embedded, rules.profile) : verdict;
  if (finalVerdict === 'allowed') {
    return { allowed: true };
  }
  /* istanbul ignore if -- only reached if a row is added to the tables but not to embeddedIPv4 */
  if (finalVerdict === 'embedded-ipv4') {
    return { allowed: false, reason: 'reserved' };
  }
  return { allowed: false, reason: finalVerdict };
}

/** The verdict on an IP address that requests must not reach. */
interface AddressRefusal {
  allowed: false;
  reason: AddressReason;
}

/** A row of an address table with its CIDR range parsed, ready for matching. */
interface ParsedBlock extends Range {
  registry: BlockVerdict;
  strict: BlockVerdict;
}

/** Returns the profile's verdict on the most specific block that contains the address. */
function findBlockVerdict(address: Address, profile: Profile): BlockVerdict {
  const rows = address instanceof IPv4 ? ipv4Rows : ipv6Rows;
  const row = rows.find((range) => address.match(range.network, range.bits));
  return row?.[profile] ?? /* istanbul ignore next -- both tables end with a row for all addresses */ 'reserved';
}

/** Parses an address table and sorts it by descending prefix length, so that the first match is the most specific. */
function parseAddressTable(table: readonly Block[]): ParsedBlock[] {
  const rows = table.map(({ block, registry, strict }) => {
    const [network, bits] = parseCIDR(block);
    return { network, bits, registry, strict };
  });
  return rows.toSorted((a, b) => b.bits - a.bits);
}

/** The parsed IPv4 address table, most specific block first. */
const ipv4Rows = parseAddressTable(ipv4Table);
/** The parsed IPv6 address table, most specific block first. */
const ipv6Rows = parseAddressTable(ipv6Table);
