import { MIMEType, TextDecoder } from 'node:util';
import { isInteger, parse as parseLossless } from 'lossless-json';
import type { BodyFormat } from '../../../../handlers/src';
import { parseForm } from '../verify/parse-form';

/** Returns the format of a form. Returns undefined for any other content type, whose body is read as JSON. */
export function bodyFormatOf(contentType = ''): BodyFormat | undefined {
  if (!/^\s*application\/x-www-form-urlencoded\s*(;|$)/i.test(contentType)) return undefined;
  try {
    const declared = new MIMEType(contentType).params.get('charset') ?? 'utf-8';
    return { isForm: true, charset: new TextDecoder(declared).encoding };
  } catch {
    // The message is stored, and its delivery fails. The declared name is unsigned text of any length.
    return { isForm: true, charset: 'unknown' };
  }
}

/**
 * The default parser of `received(…)`. It reads JSON in UTF-8, as its standard demands, or a form in its declared
 * charset.
 *
 * @throws Error for any other body
 */
export function parseBody(body: Buffer, format?: BodyFormat): unknown {
  // Clients such as curl declare a form for any body.
  if (!format?.isForm || /^\s*[[{]/.test(body.toString())) {
    return parseJson(new TextDecoder('utf-8', { fatal: true }).decode(body));
  }
  const decoder = new TextDecoder(format.charset, { fatal: true });
  // In Latin-1, each character stands for one byte until its field is decoded.
  return parseForm(body.toString('latin1'), (field) => decodeField(field, decoder));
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

/** Unescapes a name or a value of a form, and throws for bytes that are invalid in its charset. */
function decodeField(field: string, decoder: TextDecoder): string {
  const unescaped = field
    .replaceAll('+', ' ')
    .replaceAll(/%([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
  // Without `stream`, Node 20 decodes Windows-1252 as Latin-1, which lacks € and typographic quotes.
  return decoder.decode(Buffer.from(unescaped, 'latin1'), { stream: true }) + decoder.decode();
}
