/** Converts an integer to its digits, because many applications have integer ids. Other values stay as they are. */
export const integerAsText = <T>(value: T): T | string =>
  typeof value === 'bigint' || Number.isSafeInteger(value) ? String(value) : value;
