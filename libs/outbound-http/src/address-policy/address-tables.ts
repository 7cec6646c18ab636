// The package has its own address table, because the `range()` of ipaddr.js calls `5f01::1`, `8000::1` and most
// reserved IPv6 space "unicast", and refuses blocks that the registry calls reachable.
//
// The table is a dated copy of the IANA registries, in `address-policy/`. IANA changes it once or twice a year. To
// update it:
//
// 1. Download the CSV files of both Special-Purpose Address Registries from IANA's site.
// 2. Run `node scripts/compare-registries.mjs ipv4.csv ipv6.csv`. It lists blocks that were added, removed or changed.
// 3. Change the tables and their date (`registriesAsOf`). For a new block that is globally reachable, decide whether
//    `strict` allows it.
// 4. Run `npm run docs:tables` to update the generated page, and run the tests.
import { type Block, reachableBlock, refusedBlock, translatedBlock, unicastBlock } from './address';
import type { AddressReason } from './address';

/**
 * The verdict on each IPv4 block. The table has all rows of the IANA IPv4 Special-Purpose Address Registry as of
 * 2025-10-09, then ranges that the registry lacks (multicast, the host agent of Azure) and the rest. The longest prefix
 * that contains an address decides. ipaddr.js has ranges, too, but doesn't know which of them are globally reachable.
 */
export const ipv4Table: readonly Block[] = [
  refusedBlock('0.0.0.0/8', 'This network', 'RFC 791, section 3.2', '1981-09', 'this-network'),
  // Linux connects this one to the loopback interface.
  refusedBlock('0.0.0.0/32', 'This host on this network', 'RFC 1122, section 3.2.1.3', '1981-09', 'unspecified'),
  refusedBlock('10.0.0.0/8', 'Private-Use', 'RFC 1918', '1996-02', 'private'),
  refusedBlock('100.64.0.0/10', 'Shared Address Space', 'RFC 6598', '2012-04', 'shared'),
  refusedBlock('127.0.0.0/8', 'Loopback', 'RFC 1122, section 3.2.1.3', '1981-09', 'loopback'),
  refusedBlock('169.254.0.0/16', 'Link Local', 'RFC 3927', '2005-05', 'link-local'),
  refusedBlock('172.16.0.0/12', 'Private-Use', 'RFC 1918', '1996-02', 'private'),
  refusedBlock('192.0.0.0/24', 'IETF Protocol Assignments', 'RFC 6890, section 2.1', '2010-01', 'protocol-assignments'),
  refusedBlock('192.0.0.0/29', 'IPv4 Service Continuity Prefix', 'RFC 7335', '2011-06', 'protocol-assignments'),
  refusedBlock('192.0.0.8/32', 'IPv4 dummy address', 'RFC 7600', '2015-03', 'dummy'),
  reachableBlock('192.0.0.9/32', 'Port Control Protocol Anycast', 'RFC 7723', '2015-10', 'anycast'),
  reachableBlock('192.0.0.10/32', 'Traversal Using Relays around NAT Anycast', 'RFC 8155', '2017-02', 'anycast'),
  refusedBlock(
    '192.0.0.170/32',
    'NAT64/DNS64 Discovery',
    'RFC 8880; RFC 7050, section 2.2',
    '2013-02',
    'nat64-discovery',
  ),
  refusedBlock(
    '192.0.0.171/32',
    'NAT64/DNS64 Discovery',
    'RFC 8880; RFC 7050, section 2.2',
    '2013-02',
    'nat64-discovery',
  ),
  refusedBlock('192.0.2.0/24', 'Documentation (TEST-NET-1)', 'RFC 5737', '2010-01', 'documentation'),
  reachableBlock('192.31.196.0/24', 'AS112-v4', 'RFC 7535', '2014-12', 'as112'),
  reachableBlock('192.52.193.0/24', 'AMT', 'RFC 7450', '2014-12', 'amt'),
  refusedBlock('192.88.99.0/24', 'Deprecated (6to4 Relay Anycast)', 'RFC 7526', '2001-06', '6to4-relay'),
  refusedBlock('192.88.99.2/32', '6a44 relay anycast address', 'RFC 6751', '2012-10', '6to4-relay'),
  refusedBlock('192.168.0.0/16', 'Private-Use', 'RFC 1918', '1996-02', 'private'),
  reachableBlock('192.175.48.0/24', 'Direct Delegation AS112 Service', 'RFC 7534', '1996-01', 'as112'),
  refusedBlock('198.18.0.0/15', 'Benchmarking', 'RFC 2544', '1999-03', 'benchmarking'),
  refusedBlock('198.51.100.0/24', 'Documentation (TEST-NET-2)', 'RFC 5737', '2010-01', 'documentation'),
  refusedBlock('203.0.113.0/24', 'Documentation (TEST-NET-3)', 'RFC 5737', '2010-01', 'documentation'),
  refusedBlock('240.0.0.0/4', 'Reserved', 'RFC 1112, section 4', '1989-08', 'reserved'),
  refusedBlock('255.255.255.255/32', 'Limited Broadcast', 'RFC 8190; RFC 919, section 7', '1984-10', 'broadcast'),

  refusedBlock('224.0.0.0/4', 'Multicast', 'RFC 5771', '—', 'multicast'),
  // Public address space according to every registry, but on Azure machines the host's agent answers here.
  refusedBlock('168.63.129.16/32', 'Azure host agent', 'Microsoft Azure documentation', '—', 'cloud-host-agent'),
  unicastBlock('0.0.0.0/0', 'Everything else: unicast', 'RFC 791', '—'),
];

/**
 * The verdict on each IPv6 block. The table has all rows of the IANA IPv6 Special-Purpose Address Registry as of
 * 2025-10-09, then the IANA IPv6 Address Space, where only 2000::/3 is global unicast. The longest prefix that contains
 * an address decides.
 */
export const ipv6Table: readonly Block[] = [
  refusedBlock('::1/128', 'Loopback Address', 'RFC 4291', '2006-02', 'loopback'),
  // Linux connects this one to the loopback interface.
  refusedBlock('::/128', 'Unspecified Address', 'RFC 4291', '2006-02', 'unspecified'),
  translatedBlock('::ffff:0:0/96', 'IPv4-mapped Address', 'RFC 4291', '2006-02', 'ipv4-mapped'),
  translatedBlock('64:ff9b::/96', 'IPv4-IPv6 Translation', 'RFC 6052', '2010-10', 'nat64'),
  // A local translator may map this range to any address, so the embedded address can't be trusted.
  refusedBlock('64:ff9b:1::/48', 'IPv4-IPv6 Translation, local use', 'RFC 8215', '2017-06', 'nat64-local'),
  refusedBlock('100::/64', 'Discard-Only Address Block', 'RFC 6666', '2012-06', 'discard'),
  refusedBlock('100:0:0:1::/64', 'Dummy IPv6 Prefix', 'RFC 9780', '2025-04', 'dummy'),
  refusedBlock('2001::/23', 'IETF Protocol Assignments', 'RFC 2928', '2000-09', 'protocol-assignments'),
  refusedBlock('2001::/32', 'TEREDO', 'RFC 4380; RFC 8190', '2006-01', 'teredo'),
  reachableBlock('2001:1::1/128', 'Port Control Protocol Anycast', 'RFC 7723', '2015-10', 'anycast'),
  reachableBlock('2001:1::2/128', 'Traversal Using Relays around NAT Anycast', 'RFC 8155', '2017-02', 'anycast'),
  reachableBlock('2001:1::3/128', 'DNS-SD Service Registration Protocol Anycast', 'RFC 9665', '2024-04', 'anycast'),
  refusedBlock('2001:2::/48', 'Benchmarking', 'RFC 5180; RFC errata 1752', '2008-04', 'benchmarking'),
  reachableBlock('2001:3::/32', 'AMT', 'RFC 7450', '2014-12', 'amt'),
  reachableBlock('2001:4:112::/48', 'AS112-v6', 'RFC 7535', '2014-12', 'as112'),
  refusedBlock('2001:10::/28', 'Deprecated (previously ORCHID)', 'RFC 4843', '2007-03', 'orchid'),
  reachableBlock('2001:20::/28', 'ORCHIDv2', 'RFC 7343', '2014-07', 'orchid'),
  reachableBlock('2001:30::/28', 'Drone Remote ID Protocol Entity Tags (DETs)', 'RFC 9374', '2022-12', 'drone-ids'),
  refusedBlock('2001:db8::/32', 'Documentation', 'RFC 3849', '2004-07', 'documentation'),
  translatedBlock('2002::/16', '6to4', 'RFC 3056', '2001-02', '6to4'),
  reachableBlock('2620:4f:8000::/48', 'Direct Delegation AS112 Service', 'RFC 7534', '2011-05', 'as112'),
  refusedBlock('3fff::/20', 'Documentation', 'RFC 9637', '2024-07', 'documentation'),
  refusedBlock('5f00::/16', 'Segment Routing (SRv6) SIDs', 'RFC 9602', '2024-04', 'srv6-sids'),
  refusedBlock('fc00::/7', 'Unique-Local', 'RFC 4193; RFC 8190', '2005-10', 'unique-local'),
  refusedBlock('fe80::/10', 'Link-Local Unicast', 'RFC 4291', '2006-02', 'link-local'),

  refusedBlock('::/96', 'Deprecated (IPv4-compatible Address)', 'RFC 4291, section 2.5.5.1', '—', 'ipv4-compatible'),
  refusedBlock('::ffff:0:0:0/96', 'IPv4-translated Address (SIIT)', 'RFC 2765', '—', 'ipv4-translated'),
  refusedBlock('::/8', 'Reserved by IETF', 'RFC 4291', '—', 'reserved'),
  refusedBlock('100::/8', 'Reserved by IETF', 'RFC 4291', '—', 'reserved'),
  refusedBlock('200::/7', 'Reserved by IETF (formerly NSAP)', 'RFC 4048', '—', 'reserved'),
  refusedBlock('400::/6', 'Reserved by IETF', 'RFC 4291', '—', 'reserved'),
  refusedBlock('800::/5', 'Reserved by IETF', 'RFC 4291', '—', 'reserved'),
  refusedBlock('1000::/4', 'Reserved by IETF', 'RFC 4291', '—', 'reserved'),
  unicastBlock('2000::/3', 'Global Unicast', 'RFC 4291', '—'),
  refusedBlock('4000::/3', 'Reserved by IETF', 'RFC 4291', '—', 'reserved'),
  refusedBlock('6000::/3', 'Reserved by IETF', 'RFC 4291', '—', 'reserved'),
  refusedBlock('8000::/3', 'Reserved by IETF', 'RFC 4291', '—', 'reserved'),
  refusedBlock('a000::/3', 'Reserved by IETF', 'RFC 4291', '—', 'reserved'),
  refusedBlock('c000::/3', 'Reserved by IETF', 'RFC 4291', '—', 'reserved'),
  refusedBlock('e000::/4', 'Reserved by IETF', 'RFC 4291', '—', 'reserved'),
  refusedBlock('f000::/5', 'Reserved by IETF', 'RFC 4291', '—', 'reserved'),
  refusedBlock('f800::/6', 'Reserved by IETF', 'RFC 4291', '—', 'reserved'),
  refusedBlock('fe00::/9', 'Reserved by IETF', 'RFC 4291', '—', 'reserved'),
  refusedBlock('fec0::/10', 'Deprecated (Site-Local Unicast)', 'RFC 3879', '—', 'site-local'),
  refusedBlock('ff00::/8', 'Multicast', 'RFC 4291', '—', 'multicast'),
  refusedBlock('::/0', 'All other addresses', 'RFC 4291', '—', 'reserved'),
];

/** Why a URL is refused before its addresses are known. */
export type UrlReason =
  | 'not-https'
  | 'malformed'
  | 'too-long'
  | 'forbidden-character'
  | 'fragment'
  | 'credentials'
  | 'port'
  | 'host-not-canonical'
  | 'trailing-dot'
  | 'single-label'
  | 'localhost'
  | 'name-not-valid';

/** Why a destination with a valid URL is refused while resolving or connecting. */
export type SendReason = 'too-many-addresses' | 'unchecked-remote-address';

/** Every reason for which the address policy can refuse a destination, in a `refused` result or a verdict. */
export type RefusalReason = AddressReason | UrlReason | SendReason;

/** Whether a destination is allowed, with a reason if not, so that operators and tests can distinguish the rules. */
export type Verdict = { allowed: true } | { allowed: false; reason: AddressReason | UrlReason };
