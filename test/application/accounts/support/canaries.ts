import type { TestDatabase } from '../../../support/test-database';

/** All encodings in which a text may appear: plain, JSON, hex, and base64 or base64url at any offset in a longer text. */
export function formsOf(text: string): string[] {
  const bytes = Buffer.from(text);
  const shifted = [0, 1, 2].map((shift) => {
    // Complete groups of three bytes have the same encoding regardless of their context.
    const skipped = (3 - shift) % 3;
    const whole = bytes.subarray(skipped, bytes.length - ((bytes.length - skipped) % 3));
    return whole.toString('base64');
  });
  const encoded = shifted.flatMap((each) => [each, each.replaceAll('+', '-').replaceAll('/', '_')]);
  const hex = bytes.toString('hex');
  const forms = [text, JSON.stringify(text).slice(1, -1), encodeURIComponent(text), hex, hex.toUpperCase(), ...encoded];
  // A short text may have no complete group at some offset, and an empty string would match everywhere.
  return [...new Set(forms)].filter((form) => form !== '');
}

/** Names of the secrets that a text contains, in any encoding. */
export const foundIn = (haystack: string, secrets: Readonly<Record<string, string>>): string[] =>
  Object.entries(secrets)
    .filter(([, secret]) => formsOf(secret).some((form) => haystack.includes(form)))
    .map(([name]) => name);

/** Every row of every table in these schemas, as text, with the table's name. */
export async function rowsOf(
  database: Pick<TestDatabase, 'query'>,
  schemas: readonly string[],
): Promise<{ table: string; row: string }[]> {
  const tables = await database.query<{ name: string }>(
    `SELECT format('%I.%I', schemaname, tablename) AS name FROM pg_tables WHERE schemaname = ANY($1) ORDER BY 1`,
    [schemas],
  );
  const all = tables.map(({ name }) => `SELECT '${name}' AS table, t::text AS row FROM ${name} AS t`);
  return database.query(all.join(' UNION ALL '));
}

/** A key or token (base64 or base64url) under its name, with the other encodings of the same bytes. */
export function spelt(name: string, text: string): Record<string, string> {
  const bytes = Buffer.from(text.replace(/^whsec_/, ''), 'base64');
  const spellings = [text, ...(['hex', 'base64', 'base64url'] as const).map((encoding) => bytes.toString(encoding))];
  return Object.fromEntries(spellings.map((spelling, index) => [index === 0 ? name : `${name} (${index})`, spelling]));
}
