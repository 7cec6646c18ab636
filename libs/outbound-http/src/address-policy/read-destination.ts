import { isIPv4 } from 'node:net';
import { domainToUnicode } from 'node:url';
import { readAddress } from './address';
import type { UrlReason, Verdict } from './address-tables';
import type { AddressReason } from './address';
import { type AddressRules, judgeAddress, type Profile } from './classify-address';

/** The host of a URL and whether it is an IP literal, or the reason why it is refused. */
type HostVerdict = { hostname: string; literal: boolean } | { reason: AddressReason | UrlReason };

/** Compares the host in the original text with the parsed host, and checks that names are valid in DNS. */
function readHost(written: string, parsed: string): HostVerdict {
  if (written.startsWith('[')) {
    const writtenAddress = readAddress(written.slice(1, -1));
    const parsedAddress = readAddress(parsed.slice(1, -1));
    return writtenAddress && writtenAddress.toString() === parsedAddress?.toString()
      ? { hostname: parsed.slice(1, -1), literal: true }
      : /* istanbul ignore next -- the URL parser and readAddress accept the same addresses today */
        { reason: 'not-an-address' };
  }
  if (parsed.endsWith('.')) {
    return { reason: 'trailing-dot' };
  }
  // Lowercase ASCII letters only: Unicode lowercasing would turn a Kelvin sign into the letter k.
  const lowercased = written.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
  if (lowercased !== parsed && lowercased !== domainToUnicode(parsed)) {
    return { reason: 'host-not-canonical' };
  }
  if (isIPv4(parsed)) {
    return { hostname: parsed, literal: true };
  }
  return readDnsName(parsed);
}

/**
 * Matches one label of a DNS name, with the length limit of RFC 1035 section 2.3.4. Underscores are not allowed in host
 * names, but such names resolve and are in use.
 */
const dnsLabelPattern = /^[a-z0-9_-]{1,63}$/;
/** The maximum number of characters in a DNS name (RFC 1035 section 2.3.4). */
const maxDnsNameLength = 253;

/** Accepts a valid DNS name with at least two labels, unless it is under `localhost`. */
function readDnsName(name: string): HostVerdict {
  const labels = name.split('.');
  if (labels.at(-1) === 'localhost') {
    return { reason: 'localhost' };
  }
  if (labels.length < 2) {
    return { reason: 'single-label' };
  }
  if (name.length > maxDnsNameLength || !labels.every((label) => dnsLabelPattern.test(label))) {
    return { reason: 'name-not-valid' };
  }
  return { hostname: name, literal: false };
}

/** The maximum number of characters in a destination URL. */
const maxUrlLength = 2048;
/** Matches what a URL must not contain: control characters, spaces, separators, lone surrogates and backslashes. */
const forbiddenUrlCharacter = /[\p{Cc}\p{Z}\p{Cs}\\]/u;
/** Captures the authority of an HTTP or HTTPS URL: the text between `//` and the path or query. */
const authorityPattern = /^https?:\/\/([^/?]+)/i;
/** Splits the authority of a URL into its host and its optional port. */
const hostAndPortPattern = /^(\[[^\]]*\]|[^:]+)(?::(\d*))?$/;

/** Checks the text of a URL against a strict grammar and returns the host as written. */
function checkUrlSyntax(text: unknown): { host: string } | { reason: UrlReason } {
  if (typeof text !== 'string') {
    return { reason: 'malformed' };
  }
  if (text.length > maxUrlLength) {
    return { reason: 'too-long' };
  }
  if (forbiddenUrlCharacter.test(text)) {
    return { reason: 'forbidden-character' };
  }
  if (text.includes('#')) {
    return { reason: 'fragment' };
  }
  const authority = authorityPattern.exec(text)?.[1];
  if (authority === undefined) {
    return { reason: /^https:/i.test(text) ? 'malformed' : 'not-https' };
  }
  if (authority.includes('@')) {
    return { reason: 'credentials' };
  }
  const [, host, port = ''] = hostAndPortPattern.exec(authority) ?? [];
  if (host === undefined) {
    return { reason: 'malformed' };
  }
  if (port !== '' && (Number(port) === 0 || Number(port) > 65535)) {
    return { reason: 'port' };
  }
  return { host };
}

/**
 * A destination with a valid URL. If the host is a literal, its address is allowed; the addresses of a name are still
 * unchecked.
 */
export interface Destination {
  protocol: 'https:' | 'http:';
  /** Scheme, host and port as serialized by the WHATWG URL standard. Identifies reusable connections. */
  origin: string;
  /** The host in lower-case ASCII. An IPv6 address has no brackets. */
  hostname: string;
  port: number;
  /** Path and query, percent-encoded. */
  path: string;
  /** The host is an IP literal, so it needs no DNS lookup. */
  literal: boolean;
}

/** The rules that decide which URLs are allowed: the address rules, and the exception for tests. */
export interface DestinationRules extends AddressRules {
  /** Allows loopback literals, also over HTTP. */
  testMode: boolean;
}

/** The result of checking a URL: the parsed destination, or the reason why it is refused. */
export type DestinationVerdict =
  | { allowed: true; destination: Destination }
  /** `address` is set when an address was refused. Only log it for operators; never show it to callers. */
  | { allowed: false; reason: AddressReason | UrlReason; address?: string };

/**
 * Checks whether a profile allows a URL, without a DNS lookup. Use it when a URL is registered. Each request checks the
 * URL again, together with the resolved addresses.
 */
export function checkDestination(url: string, options: { profile: Profile }): Verdict {
  const verdict = readDestination(url, { profile: options.profile, deny: [], allow: [], testMode: false });
  return verdict.allowed ? { allowed: true } : { allowed: false, reason: verdict.reason };
}

/**
 * Parses a destination. The text must match a strict grammar before the WHATWG parser reads it, and the parsed host
 * must equal the written host. Otherwise a URL that the parser repairs could be checked as one host and requested as
 * another.
 */
export function readDestination(text: string, rules: DestinationRules): DestinationVerdict {
  const raw = checkUrlSyntax(text);
  if ('reason' in raw) {
    return { allowed: false, reason: raw.reason };
  }
  const url = parseUrl(text);
  const host = url && readHost(raw.host, url.hostname);
  if (!host) {
    return { allowed: false, reason: 'malformed' };
  }
  if ('reason' in host) {
    return { allowed: false, reason: host.reason };
  }
  const loopback = rules.testMode && host.literal && isLoopback(host.hostname);
  if (url.protocol !== 'https:' && !(url.protocol === 'http:' && loopback)) {
    return { allowed: false, reason: 'not-https' };
  }
  if (host.literal) {
    const verdict = judgeAddress(host.hostname, rules);
    if (!verdict.allowed && !(loopback && verdict.reason === 'loopback')) {
      return { ...verdict, address: host.hostname };
    }
  }
  const defaultPort = url.protocol === 'https:' ? 443 : 80;
  return {
    allowed: true,
    destination: {
      protocol: url.protocol,
      origin: url.origin,
      hostname: host.hostname,
      port: url.port === '' ? defaultPort : Number(url.port),
      path: url.pathname + url.search,
      literal: host.literal,
    },
  };
}

/**
 * Parses a URL, or returns undefined if it is invalid. `URL.canParse` is no alternative: in Node 20, it returns false
 * for URLs with Latin-1 letters once V8 has optimized its caller.
 */
function parseUrl(text: string): URL | undefined {
  try {
    return new URL(text);
  } catch {
    return undefined;
  }
}

function isLoopback(literal: string): boolean {
  return literal === '::1' || (isIPv4(literal) && literal.startsWith('127.'));
}
