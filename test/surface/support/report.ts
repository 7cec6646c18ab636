import { join } from 'node:path';

export const root = join(__dirname, '..', '..', '..');
export const reportFolder = join(__dirname, '..', 'report');

/** The part of the report with one line per name. */
export const namesFile = 'names.txt';
