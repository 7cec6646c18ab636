/**
 * Maximum number of characters that a page shows of a payload, body or output. With indentation, a deeply nested
 * payload of 256 KB could have 50 MB.
 */
export const maxExcerptChars = 20_000;

/**
 * Formats JSON with indentation and truncates it. The cost depends only on the length of the output, not on the size or
 * depth of the value.
 */
export function jsonExcerpt(value: unknown): string {
  const parts: string[] = [];
  let remainingChars = maxExcerptChars;
  /** Appends text to the excerpt, and returns whether more would fit. */
  const write = (text: string): boolean => {
    parts.push(text.slice(0, remainingChars));
    remainingChars -= text.length;
    return remainingChars > 0;
  };
  const writeValue = (node: unknown, indent: string): boolean => {
    if (typeof node === 'string') return write(JSON.stringify(node.slice(0, remainingChars)));
    if (typeof node !== 'object' || node === null) return write(JSON.stringify(node));
    const [open, close] = Array.isArray(node) ? '[]' : '{}';
    const entries = Object.entries(node);
    if (entries.length === 0) return write(`${open}${close}`);
    const inner = `${indent}  `;
    for (const [index, [key, element]] of entries.entries()) {
      const name = Array.isArray(node) ? '' : `${JSON.stringify(key)}: `;
      if (!write(`${index === 0 ? open : ','}\n${inner}${name}`) || !writeValue(element, inner)) return false;
    }
    return write(`\n${indent}${close}`);
  };
  if (!writeValue(value, '')) parts.push('\n… cut here. The command show --payload prints all of it.');
  return parts.join('');
}
