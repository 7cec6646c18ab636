import { isUtf8 } from 'node:buffer';
import { parse as parseQuery } from 'node:querystring';
import { MIMEType, TextDecoder } from 'node:util';
import { isInteger, parse as parseLossless } from 'lossless-json';
import type { BodyFormat } from '../../../../handlers/src';

/** Returns what a content type says about a body. Returns undefined if the body is to be read as JSON in UTF-8. */
export function bodyFormatOf(contentType: string | undefined): BodyFormat | undefined {
  // Most messages have exactly this type.
  if (contentType === undefined || contentType === 'application/json') return undefined;
  let isForm = false;
  let charset = 'utf-8';
  try {
    const { essence, params } = new MIMEType(contentType);
    isForm = essence === 'application/x-www-form-urlencoded';
    charset = new TextDecoder(params.get('charset') ?? charset).encoding;
  } catch {
    // An invalid type or an unknown charset says nothing about the body.
  }
  return isForm || charset !== 'utf-8' ? { isForm, charset } : undefined;
}

/**
 * The default parser of `received(…)`: it reads JSON or a form.
 *
 * @throws Error if the body is neither, or is not valid in its charset
 */
export function parseBody(
  body: Buffer,
  { isForm, charset }: BodyFormat = { isForm: false, charset: 'utf-8' },
): unknown {
  // Clients such as curl declare a form for any body.
  const isJson = !isForm || /^\s*[[{]/.test(body.toString());
  if (!isJson) return parseForm(body, charset);
  // JSON is UTF-8 by its standard, and some clients label it ISO-8859-1 or ASCII, in which any bytes are valid.
  return parseJson(decode(body, charset === 'windows-1252' && isUtf8(body) ? 'utf-8' : charset));
}

/** Decodes text, and throws for bytes that are invalid in its charset. */
function decode(bytes: Buffer, charset: string): string {
  // The charset `utf-16` leaves the byte order to the mark, but `TextDecoder` takes it for little-endian.
  const isBigEndian = charset === 'utf-16le' && bytes[0] === 0xfe && bytes[1] === 0xff;
  const decoder = new TextDecoder(isBigEndian ? 'utf-16be' : charset, { fatal: true });
  if (charset === 'utf-8') return decoder.decode(bytes);
  // Without `stream`, Node 20 decodes Windows-1252 as Latin-1, which lacks € and typographic quotes.
  return decoder.decode(bytes, { stream: true }) + decoder.decode();
}

/** Parses JSON. An integer that a number can't hold exactly becomes text, so that two ids never become one. */
function parseJson(text: string): unknown {
  // Every such integer has at least 16 digits, and the built-in parser is much faster.
  if (!/(?<!["\d.])\d{16}/.test(text)) return JSON.parse(text);
  return parseLossless(text, undefined, {
    parseNumber: (digits) => (isInteger(digits) && !Number.isSafeInteger(Number(digits)) ? digits : Number(digits)),
    onDuplicateKey: ({ newValue }) => newValue,
  });
}

/** Parses a form into an object of texts. A repeated field becomes a list. */
function parseForm(body: Buffer, charset: string): object {
  // The parser would hide the errors of a decoder, so it only unescapes, to one character for each byte.
  const fields = parseQuery(body.toString('latin1'), '&', '=', { maxKeys: 0, decodeURIComponent: unescapeBytes });
  const toText = (bytes: string): string => decode(Buffer.from(bytes, 'latin1'), charset);
  return Object.fromEntries(
    Object.entries(fields).map(([name, value = '']) => [
      toText(name),
      Array.isArray(value) ? value.map(toText) : toText(value),
    ]),
  );
}

const unescapeBytes = (text: string): string =>
  text.replaceAll(/%([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
