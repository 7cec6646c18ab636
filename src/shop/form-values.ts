/** Reads a text from a form or a query. Any other value counts as empty. */
export const formText = (value: unknown): string => (typeof value === 'string' ? value.trim() : '');

/** Reads the number of an order or an email. Returns undefined for any other value. */
export const formNumber = (value: unknown): number | undefined =>
  /^\d{1,9}$/.test(formText(value)) ? Number(value) : undefined;
