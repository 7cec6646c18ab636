import { isIPv4, isIPv6 } from 'node:net';
import { IPv4, IPv6, parseCIDR } from 'ipaddr.js';

/** A parsed IPv4 or IPv6 address. */
export type Address = IPv4 | IPv6;

/**
 * Parses an address literal: IPv4 only in canonical dotted decimal, IPv6 in any form of RFC 4291 section 2.2, without
 * brackets. Returns undefined for everything else, including zone ids: a spelling that two parsers read differently
 * could bypass a check.
 */
export function readAddress(text: string): Address | undefined {
  // ipaddr.js also accepts octal, hexadecimal and short IPv4 forms, so Node's strict parser decides first.
  if (isIPv4(text)) {
    return IPv4.parse(text);
  }
  return isIPv6(text) && !text.includes('%')
    ? IPv6.parse(text.replace(dottedSuffixPattern, dottedSuffixToHex))
    : undefined;
}

/**
 * Matches the dotted IPv4 part at the end of an IPv6 address. ipaddr.js wrongly parses `::8.8.8.8` as `::ffff:8.8.8.8`,
 * so that part is converted to hexadecimal first.
 */
const dottedSuffixPattern = /(\d+)\.(\d+)\.(\d+)\.(\d+)$/;

/** Converts the four octets of a dotted IPv4 suffix to two hexadecimal IPv6 groups, as a callback of `replace`. */
function dottedSuffixToHex(_tail: string, a: string, b: string, c: string, d: string): string {
  const group = (high: string, low: string): string => (Number(high) * 256 + Number(low)).toString(16);
  return `${group(a, b)}:${group(c, d)}`;
}

/**
 * Returns the canonical spelling of an IP address, so that addresses can be compared as text. IPv4-mapped addresses are
 * converted to IPv4, since sockets connect to the IPv4 address and may report either form.
 */
export function canonicalText(address: Address): string {
  const unmapped = address instanceof IPv6 && address.isIPv4MappedAddress() ? address.toIPv4Address() : address;
  return unmapped instanceof IPv6 ? unmapped.toNormalizedString() : unmapped.toString();
}

/** The IPv4 address embedded in an IPv4-mapped, NAT64 (RFC 6052, /96) or 6to4 (RFC 3056) address. */
export function embeddedIPv4(address: Address): IPv4 | undefined {
  if (!(address instanceof IPv6)) {
    return undefined;
  }
  const bytes = address.toByteArray();
  if (address.match(sixToFourPrefix, 16)) {
    return new IPv4(bytes.slice(2, 6));
  }
  return address.match(ipv4MappedPrefix, 96) || address.match(nat64Prefix, 96) ? new IPv4(bytes.slice(12)) : undefined;
}

/** The /96 prefix of IPv4-mapped IPv6 addresses. */
const ipv4MappedPrefix = IPv6.parse('::ffff:0:0');
/** The well-known /96 prefix of NAT64 addresses. */
const nat64Prefix = IPv6.parse('64:ff9b::');
/** The /16 prefix of 6to4 addresses. */
const sixToFourPrefix = IPv6.parse('2002::');

/** The "last updated" date of the IANA registries that both tables are based on. */
export const registriesAsOf = '2025-10-09';

/** A profile's verdict on a block: reachable, refused with a reason, or decided by the embedded IPv4 address. */
export type BlockVerdict = 'allowed' | 'embedded-ipv4' | AddressReason;

/** One row of an address table: a range of IP addresses, and each profile's verdict on it. */
export interface Block {
  /** The range in CIDR notation, as written in the registry. */
  block: string;
  name: string;
  /** The document that reserves the block. */
  source: string;
  /** The allocation date in the registry, YYYY-MM, or a dash. */
  allocated: string;
  /**
   * The verdict of the `registry` profile, which follows the registry's "Globally Reachable" column. False, N/A and
   * blank are refused.
   */
  registry: BlockVerdict;
  /** The verdict of the `strict` profile, which also refuses reachable ranges that webhook receivers don't use. */
  strict: BlockVerdict;
}

/** Creates the table row for a block that both profiles refuse. */
export function refusedBlock(
  block: string,
  name: string,
  source: string,
  allocated: string,
  reason: AddressReason,
): Readonly<Block> {
  return { block, name, source, allocated, registry: reason, strict: reason };
}

/** Creates the table row for a globally reachable block, which only the strict profile refuses. */
export function reachableBlock(
  block: string,
  name: string,
  source: string,
  allocated: string,
  strictReason: AddressReason,
): Readonly<Block> {
  return { block, name, source, allocated, registry: 'allowed', strict: strictReason };
}

/**
 * Creates the table row for a translation range. The registry profile judges its addresses by the embedded IPv4
 * address, and the strict profile refuses them.
 */
export function translatedBlock(
  block: string,
  name: string,
  source: string,
  allocated: string,
  strictReason: AddressReason,
): Readonly<Block> {
  return { block, name, source, allocated, registry: 'embedded-ipv4', strict: strictReason };
}

/** Creates the table row for ordinary unicast space, which both profiles allow. */
export function unicastBlock(block: string, name: string, source: string, allocated: string): Readonly<Block> {
  return { block, name, source, allocated, registry: 'allowed', strict: 'allowed' };
}

/** A parsed CIDR range. */
export interface Range {
  network: Address;
  /** The length of the prefix. */
  bits: number;
}

/**
 * Parses a configured range: a single address, or CIDR notation with a canonical address whose host bits are zero.
 * Returns undefined for anything else, since `10.1.2.3/8` is probably a mistake.
 */
export function readRange(text: string): Range | undefined {
  const [address, prefix, ...rest] = text.split('/') as [string, ...string[]];
  const network = readAddress(address);
  if (!network || rest.length > 0) {
    return undefined;
  }
  const width = network.kind() === 'ipv4' ? 32 : 128;
  if (prefix === undefined) {
    return { network, bits: width };
  }
  const bits = /^(0|[1-9]\d{0,2})$/.test(prefix) ? Number(prefix) : Infinity;
  if (bits > width || !hostBitsAreZero(network, bits)) {
    return undefined;
  }
  return { network, bits };
}

/** Whether any of the ranges contains the address. IPv4 and IPv6 never match each other. */
export function rangesContain(ranges: readonly Range[], address: Address): boolean {
  return ranges.some((range) => range.network.kind() === address.kind() && address.match(range.network, range.bits));
}

/** Whether two ranges overlap: the one with the longer prefix is either inside the other or outside it. */
export function rangesOverlap(a: Range, b: Range): boolean {
  return a.network.kind() === b.network.kind() && a.network.match(b.network, Math.min(a.bits, b.bits));
}

/** Whether all bits of the address after the first `bits` are zero, as CIDR notation requires. */
function hostBitsAreZero(network: Address, bits: number): boolean {
  return network.toByteArray().every((byte, index) => {
    const prefixBitsInByte = Math.min(8, Math.max(0, bits - index * 8));
    return (byte & (0xff >> prefixBitsInByte)) === 0;
  });
}

/** The CIDR blocks that the option `allow` must not overlap, each with its description for the error message. */
const neverAllowedBlocks = [
  ['0.0.0.0/8', 'this host'],
  ['169.254.0.0/16', 'link-local space, where clouds serve credentials'],
  ['100.100.100.200/32', 'a cloud metadata service'],
  ['168.63.129.16/32', 'a cloud host agent'],
  ['192.0.0.192/32', 'a cloud metadata service'],
  ['224.0.0.0/4', 'multicast'],
  ['255.255.255.255/32', 'broadcast'],
  ['::/128', 'this host'],
  ['fe80::/10', 'link-local space'],
  ['fd00:ec2::254/128', 'a cloud metadata service'],
  ['fd20:ce::254/128', 'a cloud metadata service'],
  ['ff00::/8', 'multicast'],
] as const;

/**
 * Ranges that `allow` must not overlap: cloud metadata services, which give credentials to any process on the machine,
 * and ranges that don't address a single host.
 */
export const neverAllowedRanges: readonly { range: Range; what: string }[] = neverAllowedBlocks.map(([block, what]) => {
  const [network, bits] = parseCIDR(block);
  return { range: { network, bits }, what };
});

/** Why an address is refused. The names are stable: they appear in attempt records, metrics and runbooks. */
export type AddressReason =
  | 'not-an-address'
  | 'zone-id'
  | 'denied-by-operator'
  | 'unspecified'
  | 'this-network'
  | 'loopback'
  | 'private'
  | 'shared'
  | 'link-local'
  | 'site-local'
  | 'unique-local'
  | 'cloud-host-agent'
  | 'protocol-assignments'
  | 'dummy'
  | 'discard'
  | 'documentation'
  | 'benchmarking'
  | 'multicast'
  | 'broadcast'
  | 'reserved'
  | 'ipv4-compatible'
  | 'ipv4-mapped'
  | 'ipv4-translated'
  | 'nat64'
  | 'nat64-local'
  | 'nat64-discovery'
  | 'teredo'
  | '6to4'
  | '6to4-relay'
  | 'orchid'
  | 'srv6-sids'
  | 'anycast'
  | 'as112'
  | 'amt'
  | 'drone-ids';
