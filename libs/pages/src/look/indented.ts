/**
 * The deepest level of JSON that is indented. Deeper levels stay on one line, because indenting them would multiply the
 * size of the text.
 */
const deepest = 12;

/** Matches the JSON tokens that affect the layout. Strings are matched whole, so that their content stays unchanged. */
const tokens = /"[^"\\]*(?:\\.[^"\\]*)*"|\[\s*\]|\{\s*\}|[[\]{},:]|\s+/g;

/** Indents JSON without parsing it, so that numbers stay exactly as they were sent. */
export function indented(json: string): string {
  let depth = 0;
  const line = (): string => (depth > deepest ? '' : `\n${'  '.repeat(depth)}`);
  return json.replace(tokens, (token) => {
    if (/^\s/.test(token)) return '';
    if (token === '{' || token === '[') {
      depth += 1;
      return token + line();
    }
    if (token === '}' || token === ']') {
      const isDeep = depth > deepest;
      depth -= 1;
      return (isDeep ? '' : line()) + token;
    }
    if (token === ',') return depth > deepest ? ', ' : token + line();
    return token === ':' ? ': ' : token;
  });
}
