/** Whether a flat list of header names and values has `baggage`. */
export const hasBaggage = (headers: readonly string[]): boolean =>
  headers.some((name, index) => index % 2 === 0 && name.toLowerCase() === 'baggage');

/**
 * Removes the header `baggage` from a text that begins with the head of a request. Sentry and OpenTelemetry add it to
 * every request, with data of the application such as its release or a user's id, and receivers are often strangers.
 */
export function withoutBaggage(text: string): string {
  const headEnd = text.indexOf('\r\n\r\n');
  const head = headEnd < 0 ? text : text.slice(0, headEnd);
  return head.replaceAll(/\r\nbaggage:[^\r]*/gi, '') + text.slice(head.length);
}
