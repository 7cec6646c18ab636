/** Longer than any valid id, name or key, so that only invalid input is cut. */
const maxExcerptLength = 260;

/** The start of a text, for an error message. Errors end up in logs and responses, which megabytes of input would flood. */
export function excerpt(text: string): string {
  if (text.length <= maxExcerptLength) {
    return text;
  }
  return `${text.slice(0, maxExcerptLength).replace(/[\uD800-\uDBFF]$/, '')}…`;
}
