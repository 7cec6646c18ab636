import type { RecordWithTtl } from 'node:dns';
import { Resolver as DnsClient } from 'node:dns/promises';
import { withTimeout } from '../../../utils/src';
import type { Resolver } from '../resolve';

/** The IP addresses of a host name, and how long they may be cached. */
export interface DnsAnswer {
  readonly addresses: readonly string[];
  /** The shortest TTL of the records, in seconds. */
  readonly ttl: number;
}

/** Resolves a host name like a `Resolver`, but also reports the TTL, which the DNS cache needs. */
export type TtlResolver = (hostname: string, signal?: AbortSignal) => Promise<DnsAnswer>;

/** Maps each resolver that `dnsResolver` has created to its variant that reports the TTL. */
const ttlResolvers = new WeakMap<Resolver, TtlResolver>();

/** How long to wait for the slower of the A and AAAA queries after the other one has returned addresses. */
const slowerQueryTimeoutMs = 500;

/**
 * Queries the system's name servers for A and AAAA records, over TCP if a response is too long for UDP.
 *
 * It doesn't use `getaddrinfo`, for two reasons. Third parties choose the name servers of their domains, and a server
 * that never answers would block one of the process's four worker threads. And `getaddrinfo` also uses search domains
 * and local files, so an external name could resolve to an internal host.
 *
 * @param servers `host:port` of name servers. Default: those of the system
 */
export function dnsResolver(servers?: readonly string[]): Resolver {
  const resolveWithTtl: TtlResolver = async (hostname, signal) => {
    // One client per attempt, which takes about 30 µs. Its queries can be cancelled separately, and use their own port,
    // which a forged response would have to guess. Two tries of 1.5 s fit into the connect timeout.
    const client = new DnsClient({ timeout: 1500, tries: 2 });
    if (servers) {
      client.setServers(servers);
    }
    const cancel = (): void => client.cancel();
    signal?.addEventListener('abort', cancel, { once: true });
    try {
      return await queryBothFamilies(client, hostname);
    } finally {
      signal?.removeEventListener('abort', cancel);
      cancel();
    }
  };
  const resolver: Resolver = async (hostname, signal) => (await resolveWithTtl(hostname, signal)).addresses;
  ttlResolvers.set(resolver, resolveWithTtl);
  return resolver;
}

/** Returns the variant of a resolver that also reports the TTL. Only those of {@link dnsResolver} have one. */
export const findTtlResolver = (resolver: Resolver): TtlResolver | undefined => ttlResolvers.get(resolver);

/**
 * Sends the A and AAAA queries for a host name in parallel. Some name servers drop AAAA queries. To avoid waiting for
 * the full timeout in every attempt, the second query gets only a short time after the first has returned addresses.
 */
async function queryBothFamilies(client: DnsClient, hostname: string): Promise<DnsAnswer> {
  const found = { ipv4: new Array<string>(), ipv6: new Array<string>(), errors: new Array<unknown>() };
  let ttl = Infinity;
  const collectRecords = async (family: 'ipv4' | 'ipv6', answer: Promise<RecordWithTtl[]>): Promise<void> => {
    try {
      const records = await answer;
      found[family] = records.map(({ address }) => address);
      ttl = Math.min(ttl, ...records.map((record) => record.ttl));
    } catch (error) {
      found.errors.push(error);
    }
  };
  const queries = [
    collectRecords('ipv4', client.resolve4(hostname, { ttl: true })),
    collectRecords('ipv6', client.resolve6(hostname, { ttl: true })),
  ];
  await Promise.race(queries);
  const both = Promise.all(queries);
  const hasAddresses = found.ipv4.length + found.ipv6.length > 0;
  await (hasAddresses ? withTimeout(slowerQueryTimeoutMs, both) : both);
  const addresses = interleaveFamilies(found.ipv4, found.ipv6);
  if (addresses.length === 0) {
    throw found.errors[0];
  }
  return { addresses, ttl };
}

/**
 * Alternates between IPv4 and IPv6, starting with IPv4. If one family doesn't work, every second address still does
 * (RFC 8305 section 4).
 */
function interleaveFamilies(ipv4: readonly string[], ipv6: readonly string[]): string[] {
  const longer = Math.max(ipv4.length, ipv6.length);
  return Array.from({ length: longer }, (_, index) => [ipv4[index], ipv6[index]])
    .flat()
    .filter((address) => address !== undefined);
}
