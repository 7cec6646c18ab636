/**
 * The deepest level of JSON that is indented. Deeper levels stay on one line, because indenting them would multiply the
 * size of the text.
 */
const maxIndentDepth = 12;

/** Matches the JSON tokens that affect the layout. Strings are matched whole, so that their content stays unchanged. */
const jsonTokens = /"[^"\\]*(?:\\.[^"\\]*)*"|\[\s*\]|\{\s*\}|[[\]{},:]|\s+/g;

/** Indents JSON without parsing it, so that numbers stay exactly as they were sent. */
export function indentJson(json: string): string {
  let depth = 0;
  const lineBreak = (): string => (depth > maxIndentDepth ? '' : `\n${'  '.repeat(depth)}`);
  return json.replace(jsonTokens, (token) => {
    if (/^\s/.test(token)) return '';
    if (token === '{' || token === '[') {
      depth += 1;
      return token + lineBreak();
    }
    if (token === '}' || token === ']') {
      const isDeep = depth > maxIndentDepth;
      depth -= 1;
      return (isDeep ? '' : lineBreak()) + token;
    }
    if (token === ',') return depth > maxIndentDepth ? ', ' : token + lineBreak();
    return token === ':' ? ': ' : token;
  });
}
