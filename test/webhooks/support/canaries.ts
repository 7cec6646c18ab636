/** Texts or bytes that must not appear anywhere, by name. */
export type Canaries = Readonly<Record<string, string | Uint8Array>>;

const decoder = new TextDecoder('utf-8', { fatal: true });

/**
 * All encodings in which bytes may appear in a text: plain; in JSON, encoded once or twice; percent-encoded; in hex; in
 * base64 and base64url at each of the three possible offsets; and as lists of numbers, as `util.inspect` and JSON write
 * buffers, separated by single spaces.
 */
export function formsOf(canary: string | Uint8Array): string[] {
  const bytes = Buffer.from(canary);
  const hex = bytes.toString('hex');
  const base64 = [0, 1, 2].map((shift) => {
    // Complete groups of three bytes have the same encoding regardless of their context.
    const skipped = (3 - shift) % 3;
    return bytes.subarray(skipped, bytes.length - ((bytes.length - skipped) % 3)).toString('base64');
  });
  const url = base64.map((each) => each.replaceAll('+', '-').replaceAll('/', '_'));
  const numbers = [[...bytes].join(' '), hex.replaceAll(/(..)(?!$)/g, '$1 ')];
  return [...new Set([...textsOf(bytes), hex, hex.toUpperCase(), ...base64, ...url, ...numbers])].filter(
    // A short canary may have no complete group at some offset, and an empty string would match everywhere.
    (form) => form !== '',
  );
}

function textsOf(bytes: Buffer): string[] {
  let text: string;
  try {
    text = decoder.decode(bytes);
  } catch {
    return [bytes.toString('latin1')];
  }
  const once = inJson(text);
  return [text, once, inJson(once), encodeURIComponent(text)];
}

const inJson = (text: string): string => JSON.stringify(text).slice(1, -1);

/** Names of the canaries that a text contains, in any encoding. */
export function foundIn(text: string, canaries: Canaries): string[] {
  // Normalizes lists of numbers, which may contain commas and line breaks.
  const haystack = `${text}\n${text.replaceAll(/[\s,]+/g, ' ')}`;
  return Object.entries(canaries)
    .filter(([, canary]) => formsOf(canary).some((form) => haystack.includes(form)))
    .map(([name]) => name);
}
