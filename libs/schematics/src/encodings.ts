import { isUtf8 } from 'node:buffer';

/** Converts between a file's bytes and its text, which has no byte order mark. */
interface Encoding {
  decode(bytes: Buffer): string;
  encode(text: string): Buffer | string;
}

/** Detects the encoding of a file. Editors on Windows may add a byte order mark, and its PowerShell writes UTF-16. */
export function encodingOf(file: Buffer): Encoding {
  const start = file.toString('hex', 0, 3);
  if (start === 'efbbbf') return withByteOrderMark('utf-8', (text) => text);
  if (start.startsWith('fffe')) return withByteOrderMark('utf-16le', (text) => Buffer.from(text, 'utf16le'));
  if (start.startsWith('feff')) return withByteOrderMark('utf-16be', (text) => Buffer.from(text, 'utf16le').swap16());
  if (isUtf8(file)) return { decode: String, encode: (text) => text };
  // Latin-1 has a character for every byte, so an edit keeps the text of any other code page too.
  return { decode: (bytes) => bytes.toString('latin1'), encode: (text) => Buffer.from(text, 'latin1') };
}

const withByteOrderMark = (name: string, encode: Encoding['encode']): Encoding => ({
  decode: (bytes) => new TextDecoder(name).decode(bytes),
  encode: (text) => encode(`\ufeff${text}`),
});
