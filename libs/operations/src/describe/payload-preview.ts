/** The maximum characters of a payload's preview, and of each value in it, so that a long value leaves space for others. */
const longest = { preview: 80, value: 36 };

/** The beginning of a payload in one line, such as `userId: 42, plan: pro`. Undefined if the payload is empty. */
export function previewOf(payload: unknown): string | undefined {
  if (payload === null || payload === undefined) return undefined;
  if (typeof payload !== 'object' || Array.isArray(payload)) return shortened(payload, longest.preview) || undefined;
  const fields = Object.entries(payload)
    .slice(0, longest.preview)
    .map(([name, value]) => `${name}: ${shortened(value, longest.value)}`);
  return shortened(fields.join(', '), longest.preview) || undefined;
}

/** Returns a value as text, cut to a length with an ellipsis. It counts code points, so it splits no surrogate pair. */
function shortened(value: unknown, most: number): string {
  const text = typeof value === 'string' ? value : JSON.stringify(value);
  const characters = Array.from(text.slice(0, 2 * most + 2));
  return characters.length > most ? `${characters.slice(0, most - 1).join('')}…` : text;
}
