import { isIP } from 'node:net';
import { domainToASCII } from 'node:url';
import { InvalidEmailError } from '../errors';
import { toSingleLine } from './clean';

/** The brand that tells an `EmailAddress` from other strings. It exists only as a type. */
declare const addressBrand: unique symbol;

/** A single address, checked by {@link emailAddress}. The type survives in payloads, which are stored as JSON. */
export type EmailAddress = string & { readonly [addressBrand]: 'one address' };

/** The size limit of an address. RFC 5321, section 4.5.3.1.3, allows 256 octets, including two angle brackets. */
const maxAddressBytes = 254;

/** Matches the part of an address before the `@`, unquoted or quoted. */
const localPartPattern = /^(?:[^\s\p{C}<>()[\]\\"@:,;]+|"[^\p{C}<>\\"@,;]+")$/u;

/**
 * Returns the address in a text, as `local@domain`. Removes what people paste with it: spaces, invisible characters, a
 * name, `mailto:` and final punctuation. Call it when the email is sent, so that a typo can't roll back the transaction
 * that records it.
 *
 * @throws InvalidEmailError for a list of addresses, and for text that can't be an address
 */
export function emailAddress(text: string): EmailAddress {
  return readAddress(text, 'to');
}

/**
 * Checks a text and returns the address in it, without a display name.
 *
 * @param path the part of the message, for errors
 */
export const readAddress = (text: unknown, path: string): EmailAddress => readMailbox(text, path).address;

/**
 * Reads `ada@example.com` or `Ada <ada@example.com>`. The name may be empty.
 *
 * @param path the part of the message, for errors
 */
export function readMailbox(text: unknown, path: string): Sender & { readonly address: EmailAddress } {
  const refuse = (rule: string): never => {
    throw new InvalidEmailError(path, rule);
  };
  if (typeof text !== 'string') return refuse('must be a string with one address');
  if (text.length > 4 * maxAddressBytes) return refuse(`must have at most ${maxAddressBytes} bytes`);
  const { name, address, isList } = splitMailbox(text);
  if (Buffer.byteLength(address) > maxAddressBytes) return refuse(`must have at most ${maxAddressBytes} bytes`);
  // Encoding a domain turns full-width commas and brackets into ASCII ones.
  const [local = '', domain = '', ...more] = address.normalize('NFKC').split('@');
  if (isList || more.length > 0 || /[,;]/.test(local + domain)) {
    return refuse('must be one address, without a comma or a second @');
  }
  if (!localPartPattern.test(local) || !/^\S+$/.test(domain) || !address.includes('@')) {
    return refuse('must be an address such as ada@example.com');
  }
  if (!isDomain(domain)) return refuse('must have a valid domain after the @, such as example.com');
  return { name, address: address as EmailAddress };
}

/** Splits pasted text into a display name and an address, and says whether the name is really a second address. */
function splitMailbox(text: string): Sender & { readonly isList: boolean } {
  const whole = toSingleLine(text.includes('@') ? text : text.normalize('NFKC')).replace(/[\s,;\p{Cf}]+$/u, '');
  const bracketed =
    /^(?<name>.*)<(?<address>[^<>]*)>$/.exec(whole) ?? /^(?<address>[^()]*)\((?<name>[^()]*)\)$/.exec(whole);
  const address = (bracketed?.groups?.['address'] ?? whole)
    .replaceAll(/\p{Cf}/gu, '')
    .trim()
    .replace(/^mailto:/i, '')
    .replace(/(?<!\.)\.$/, '');
  const name = bracketed?.groups?.['name']?.trim() ?? '';
  const quoted = /^"((?:[^"\\]|\\.)*)"$/.exec(name)?.[1]?.replaceAll(/\\(.)/g, '$1');
  // Mail programs repeat the address as its name. Any other address there is a second recipient.
  const isList = quoted === undefined && name.includes('@') && name.replaceAll("'", '') !== address;
  return { name: quoted ?? name, address, isList };
}

/** Whether the text after the `@` is a host name, or an IP address in brackets (RFC 5321, section 4.1.3). */
function isDomain(domain: string): boolean {
  const literal = /^\[(?:IPv6:)?(.*)\]$/i.exec(domain)?.[1];
  if (literal !== undefined) return isIP(literal) !== 0;
  // `domainToASCII` ignores a path, and decodes escapes.
  return !/[/\\?#%]/.test(domain) && /^[\w-]{1,63}(?:\.[\w-]{1,63})*$/.test(domainToASCII(domain));
}

/** Returns the start of a text without its quoted name, which may contain anything. */
const withoutQuotedName = (text: string): string =>
  text
    .slice(0, 4 * maxAddressBytes)
    .replace(/^\s*"(?:[^"\\]|\\.)*"(?!@)/, '')
    .normalize('NFKC');

/** Counts what looks like an address at the start of a text. Without a dot, as in `me@home`, it may be a name. */
export const countAddresses = (text: string): number => withoutQuotedName(text).match(/\S@[^\s@.]*\./g)?.length ?? 0;

/** Whether a text has several addresses. Those without a dot count if a comma or a semicolon separates them. */
export const hasSeveralAddresses = (text: string): boolean =>
  countAddresses(text) > 1 ||
  /\S@[^@,;]+[,;][^@]*[^\s@]@\S/.test(withoutQuotedName(text).replaceAll(/\([^()]*\)/g, ''));

/** An address with a display name. */
export interface Sender {
  /** The display name: the application's or organisation's name. */
  readonly name: string;
  readonly address: string;
}

/** Returns what templates show as `{{@brand}}`: the sender's name, or its domain if it has none. */
export const brandOf = ({ name, address }: Sender): string => name || address.slice(address.lastIndexOf('@') + 1);

/** Returns the domain of an address in its ASCII form: `bücher.example` becomes `xn--bcher-kva.example`. */
export function domainOf(address: string): string {
  const domain = address.slice(address.lastIndexOf('@') + 1);
  return domainToASCII(domain) || domain;
}

/**
 * Returns an address as SMTP needs it: with its domain in ASCII, and with quotes around a local part whose dots don't
 * separate words (RFC 5321, section 4.1.2).
 */
export function encodedAddress(address: string): string {
  const local = address.slice(0, address.lastIndexOf('@'));
  const needsQuotes = /^(?!")(?:\.|.*\.\.|.*\.$)/.test(local);
  return `${needsQuotes ? `"${local}"` : local}@${domainOf(address)}`;
}

/** Returns a form of an address that is the same regardless of case and of the encoding of the domain. */
export const comparableAddress = (address: string): string =>
  (address.includes('@') ? encodedAddress(address) : address).toLowerCase().normalize('NFC');

/** Whether two email addresses are equal, ignoring case and the encoding of the domain. */
export const isSameAddress = (one: string, other: string): boolean =>
  comparableAddress(one) === comparableAddress(other);
