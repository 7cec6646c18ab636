/** The maximum length of a user's text in an error. Valid ids, names and keys are shorter, so they are never cut. */
const maxExcerptLength = 260;

/** Shortens a text for an error message, because megabytes of input would flood logs and responses. */
export function excerpt(text: string): string {
  if (text.length <= maxExcerptLength) {
    return text;
  }
  return `${text.slice(0, maxExcerptLength).replace(/[\uD800-\uDBFF]$/, '')}…`;
}
