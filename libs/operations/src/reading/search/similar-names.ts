// People search for the number of an order, as `3618` or `Order #3618`, while its subject is `ord_3618`.
import { cleanPasted } from '../../../../options/src';

/** Returns the part of a searched text that similar names contain, in lower case: its number, if it has just one. */
export function distinctivePart(text: string): string {
  const cleaned = cleanPasted(text).toLowerCase();
  return /^\D*(\d+)\D*$/.exec(cleaned)?.[1] ?? cleaned;
}

/**
 * Returns the names that a searched text may mean, each once. First come those that differ only in letter case, then
 * those with the text's number, and then those that contain the text or its digits.
 */
export function findSimilarNames(text: string, names: readonly string[]): string[] {
  const whole = cleanPasted(text).toLowerCase();
  const part = distinctivePart(text);
  const ranks: ((name: string) => boolean)[] = [
    (name) => name === whole,
    (name) => name.split(/\D+/).includes(part),
    (name) => name.includes(part),
  ];
  const ranked = part === '' ? [] : ranks.flatMap((matches) => names.filter((name) => matches(name.toLowerCase())));
  return [...new Set(ranked)].filter((name) => name !== text);
}
