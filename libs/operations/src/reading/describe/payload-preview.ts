/**
 * The maximum number of characters in a payload's preview, and in each of its values. The second limit keeps one long
 * value from crowding out the others.
 */
const maxPreviewLengths = { preview: 80, value: 36 };

/** The beginning of a payload in one line, such as `userId: 42, plan: pro`. Undefined if the payload is empty. */
export function previewPayload(payload: unknown): string | undefined {
  if (payload === null || payload === undefined) return undefined;
  if (typeof payload !== 'object' || Array.isArray(payload)) {
    return truncate(payload, maxPreviewLengths.preview) || undefined;
  }
  const fields = Object.entries(payload)
    .slice(0, maxPreviewLengths.preview)
    .map(([name, value]) => `${name}: ${truncate(value, maxPreviewLengths.value)}`);
  return truncate(fields.join(', '), maxPreviewLengths.preview) || undefined;
}

/** Returns a value as text, cut to a length with an ellipsis. It counts code points, so it splits no surrogate pair. */
function truncate(value: unknown, maxLength: number): string {
  const text = typeof value === 'string' ? value : JSON.stringify(value);
  const characters = Array.from(text.slice(0, 2 * maxLength + 2));
  return characters.length > maxLength ? `${characters.slice(0, maxLength - 1).join('')}…` : text;
}
