import {
  comparableAddress,
  countAddresses,
  hasSeveralAddresses,
  readAddress,
  readMailbox,
  type Sender,
} from '../compose/address';
import { toSingleLine } from '../compose/clean';
import { readText } from '../compose/email-kind';
import { readSender } from '../compose/read-extras';
import { InvalidEmailError } from '../errors';
import { missingNodemailerError } from '../smtp/load-nodemailer';
import type { MailerOptions } from '../transport';

/** A checked option of `sendMail` that holds addresses. */
interface CheckedAddresses {
  /**
   * The value to pass to the mailer. It is the original one unless that needed cleaning, because API transports pass
   * text on as it is written.
   */
  readonly value: unknown;
  readonly addresses: readonly string[];
}

/** An address or a group of addresses, as nodemailer's parser returns it. */
interface ParsedAddress extends Partial<Sender> {
  readonly group?: readonly ParsedAddress[];
}

/** The length up to which the text of an address option is parsed. */
const maxParsedLength = 1_016;

/** Loads nodemailer's address parser, which is an optional dependency. */
function loadAddressParser(): (text: string) => ParsedAddress[] {
  try {
    return require('nodemailer/lib/addressparser') as (text: string) => ParsedAddress[];
  } catch (error) {
    throw missingNodemailerError(error);
  }
}

/** The loaded parser. Each `require` would resolve its path again. */
let addressParser: ((text: string) => ParsedAddress[]) | undefined;

/** Parses a list of addresses as nodemailer does. */
const parseAddresses = (text: string): ParsedAddress[] => (addressParser ??= loadAddressParser())(text);

/** Replaces each group of addresses with its members. */
const flattenGroups = (parsed: readonly ParsedAddress[]): ParsedAddress[] =>
  parsed.flatMap((entry) => entry.group ?? entry);

/** Returns the addresses that nodemailer finds in an option, without checking them. */
export const extractAddresses = (value: unknown): string[] =>
  [value]
    .flat(Infinity)
    .flatMap((entry) =>
      typeof entry === 'string' ? flattenGroups(parseAddresses(entry)) : (Object(entry) as ParsedAddress),
    )
    .flatMap(({ address }) => (typeof address === 'string' && address !== '' ? address : []));

/** Whether an entry has SendGrid's form `{ email, name }`, which nodemailer skips. */
const hasEmailField = (entry: unknown): entry is { readonly email: unknown; readonly name?: unknown } =>
  typeof entry === 'object' && entry !== null && 'email' in entry && !('address' in entry);

/** Returns the recipients in the form `{ email }` that nodemailer has skipped behind a wrapper, as its receipt shows. */
export function findSkippedAddresses(mail: MailerOptions, receipt: unknown, recipients: readonly string[]): string[] {
  const given = [mail.to, mail.cc, mail.bcc].flat(Infinity).filter(hasEmailField);
  const sentTo: unknown = (Object(receipt) as MailerOptions)['envelope']?.to;
  if (given.length === 0 || !Array.isArray(sentTo)) return [];
  const sent = new Set(extractAddresses(sentTo).map(comparableAddress));
  const withEmailField = new Set(given.map(({ email }) => email));
  return recipients.filter((address) => withEmailField.has(address) && !sent.has(comparableAddress(address)));
}

/** Whether an email has addresses in the form `{ email }`, and can be sent without them. */
export function hasOptionalEmailFields({ from, to, cc, bcc, replyTo }: MailerOptions): boolean {
  const recipients = [to, cc, bcc].flat(Infinity).filter(Boolean);
  const isRequired = [from, recipients[0]].flat(Infinity).some(hasEmailField);
  return !isRequired && [recipients, replyTo].flat(Infinity).some(hasEmailField);
}

/** What to do with the entries of an address option that aren't one valid address. */
export interface AddressPolicy {
  /** The option `allowAddressLists`. */
  readonly allowsLists: boolean;
  /** Whether `{ email, name }` is an address too, because the mailer may be a provider's SDK. */
  readonly allowsEmailField?: boolean;
  /** Gets the error of each malformed entry, which is then left out. Without it, that error is thrown. */
  readonly onDropped?: ((error: InvalidEmailError) => void) | undefined;
}

/** The result for an entry that is left out. */
const dropped: CheckedAddresses = { value: undefined, addresses: [] };

/** Whether an option has a string with several addresses. It loads no parser. */
export const hasAddressList = (value: unknown): boolean =>
  [value].flat(Infinity).some((entry) => typeof entry === 'string' && isList(entry));

/** Whether a text has several addresses, and isn't one mailbox whose name repeats its address. */
function isList(text: string): boolean {
  if (!hasSeveralAddresses(text)) return false;
  try {
    readMailbox(text, 'to');
    return false;
  } catch {
    return true;
  }
}

/**
 * Checks `from`, `to`, `cc`, `bcc` or `replyTo`. The first entry of `to` is never left out, because its result is that
 * of the email.
 *
 * @throws InvalidEmailError
 */
export function checkAddresses(
  value: unknown,
  path: string,
  policy: AddressPolicy = { allowsLists: false },
): CheckedAddresses {
  if (Array.isArray(value)) return checkList(value, path, policy);
  if (policy.allowsEmailField && hasEmailField(value)) return checkEmailField(value, path, policy);
  try {
    return checkEntry(value, path);
  } catch (error) {
    if (!(error instanceof InvalidEmailError) || path === 'from') throw error;
    const text: unknown = (Object(value) as Partial<Sender>).address ?? value;
    const hasSeveral = typeof text === 'string' && hasSeveralAddresses(text);
    const entries = hasSeveral && policy.allowsLists && text === value ? flattenGroups(parseAddresses(text)) : [];
    if (entries.length > 1) return checkSplitText(text as string, entries, path, policy);
    const problem = hasSeveral ? addressListError(path) : error;
    // A refused list fails its email, so that an operator can allow lists and retry it.
    const isRequired = isFirstRecipient(path) || (hasSeveral && !path.startsWith('replyTo'));
    if (isRequired || !policy.onDropped) throw problem;
    policy.onDropped(problem);
    return dropped;
  }
}

/** Checks an `{ email, name }` like a `{ name, address }`, and leaves out other fields, such as a user's. */
function checkEmailField(
  original: { readonly email: unknown; readonly name?: unknown },
  path: string,
  policy: AddressPolicy,
): CheckedAddresses {
  const mailbox = { name: original.name, address: original.email };
  const checked = checkAddresses(mailbox, path, policy);
  // SendGrid's SDK would turn an empty copy into an invalid recipient.
  if (checked.addresses.length === 0) return isFirstRecipient(path) ? checked : dropped;
  const { name, address } = checked.value as Sender;
  return { ...checked, value: { email: address, ...(name !== undefined && { name }) } };
}

const isFirstRecipient = (path: string): boolean => /^to(?:\[0\])*$/.test(path);

/** Returns the error for a string with several addresses. */
export function addressListError(path: string): InvalidEmailError {
  const example = `${path.replace(/\[.*/, '')}: ['ada@example.com', 'bob@example.com']`;
  const advice = `For several, write ${example}, or set allowAddressLists: true in EmailModule`;
  return new InvalidEmailError(path, `must be one address in each string. ${advice}`);
}

function checkList(entries: readonly unknown[], path: string, policy: AddressPolicy): CheckedAddresses {
  const all = entries.map((entry, index) => checkAddresses(entry, `${path}[${index}]`, policy));
  const kept = all.filter((entry) => entry !== dropped);
  return { value: kept.map((entry) => entry.value), addresses: kept.flatMap((entry) => entry.addresses) };
}

/** Checks the entries of a string with several addresses, and keeps the string unless one of them needs cleaning. */
function checkSplitText(
  text: string,
  entries: readonly ParsedAddress[],
  path: string,
  policy: AddressPolicy,
): CheckedAddresses {
  // The parser reads an entry without `@` as a name.
  const mailboxes = entries.map(({ name = '', address = '' }) => (address ? { name, address } : name));
  const { value, addresses } = checkList(mailboxes, path, policy);
  const checked = value as (Sender | string)[];
  const isClean = text === toSingleLine(text) && mailboxes.every((mailbox, index) => mailbox === checked[index]);
  const asText = (entry: Sender | string): string => (typeof entry === 'string' ? entry : formatMailbox(entry));
  return { value: isClean ? text : checked.map(asText).join(', '), addresses };
}

/** Checks one address, as text or as an object. */
function checkEntry(value: unknown, path: string): CheckedAddresses {
  // nodemailer skips a name without an address. Any other field, such as `email`, may be a misnamed address.
  if (typeof value === 'object' && Object.keys(value ?? {}).join() === 'name') return { value: '', addresses: [] };
  const isObject = typeof value === 'object' && value !== null && 'address' in value;
  const text = (isObject ? value.address : value) || '';
  if (typeof text !== 'string') {
    throw new InvalidEmailError(path, 'must be an address, { name, address } or a list of them');
  }
  if (text.trim() === '') return { value: value && '', addresses: [] };
  if (isObject) return checkAddressObject(value as Sender, path);
  return acceptUnchanged(text, path) ?? cleanAddressText(text, path);
}

/** Checks a `{ name, address }`, and keeps the original object unless it needs cleaning. */
function checkAddressObject(original: Sender, path: string): CheckedAddresses {
  const read = readSender(original, path);
  const isClean = read.address === original.address && read.name === readText(original.name ?? '', path).trim();
  return { value: isClean ? original : read, addresses: [read.address] };
}

/**
 * Accepts text unchanged if nodemailer reads it as one valid address, or as an empty group such as
 * `undisclosed-recipients:;`. Returns undefined for other text.
 */
function acceptUnchanged(text: string, path: string): CheckedAddresses | undefined {
  if (text.length > maxParsedLength || text !== toSingleLine(text) || /mailto:/i.test(text)) return undefined;
  if (/^[\w -]+: ?;$/.test(text)) return { value: text, addresses: [] };
  const parsed = parseAddresses(text);
  // Only a group ends with punctuation. Without it, a colon belongs to the name.
  if (/[,;]\s*$/.test(text) !== parsed.some(({ group }) => group)) return undefined;
  const [first, second] = flattenGroups(parsed);
  // The relay may complete a sender such as `noreply`.
  if (path === 'from' && !text.normalize('NFKC').includes('@')) return { value: text, addresses: [] };
  if (!first?.address || second || !isCleanAddress(first.address)) return undefined;
  // `ada lovelace@example.com` is more likely a typo than a name, and would reach a stranger.
  const isDoubtful = countAddresses(text) > 1 || /^\s*[^\s"<>:@]+\s+[^\s"<>]+\s*$/.test(text);
  return isDoubtful && /^(?:to|cc|bcc)/.test(path) ? undefined : { value: text, addresses: [first.address] };
}

/** Extracts the name and address from pasted text, and writes them in a form that nodemailer reads correctly. */
function cleanAddressText(text: string, path: string): CheckedAddresses {
  // A sender often comes from an environment variable, and Docker passes the quotes around its value on.
  const unquoted = path === 'from' ? text.replace(/^(["'])(.*@[^"']*)\1$/, '$2') : text;
  const mailbox = readMailbox(unquoted, path);
  return { value: formatMailbox(mailbox), addresses: [mailbox.address] };
}

const formatMailbox = ({ name, address }: Sender): string =>
  name ? `"${name.replaceAll(/["\\]/g, '\\$&')}" <${address}>` : address;

/** Whether an address is valid without any cleaning. */
function isCleanAddress(address: string): boolean {
  try {
    return readAddress(address, 'to') === address;
  } catch {
    return false;
  }
}
