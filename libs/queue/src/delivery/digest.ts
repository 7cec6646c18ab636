import { createHash } from 'node:crypto';

/** Stands in for a key or a name that is too long or too private to store. */
export const digestOf = (text: string): string => createHash('sha256').update(text).digest('hex');
