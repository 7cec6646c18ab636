import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { DeliveriesOptions } from 'nest-deliveries';

/** The libraries may be those of an earlier release, which has other folders and refuses unknown options. */
function isKnownOption(name: string): boolean {
  const folder = join(__dirname, '../../../../libs/queue/src');
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  const optionFiles = files.filter((file) => /options\.[jt]s$/.test(file));
  return optionFiles.some((file) => readFileSync(join(folder, file), 'utf8').includes(name));
}

/**
 * Turns off what an earlier release runs only during development. `NODE_ENV=production` would do that too, but it also
 * refuses the receivers on this machine.
 */
export const productionOptions: DeliveriesOptions = isKnownOption('watchClientTransactions')
  ? ({ watchClientTransactions: false } as DeliveriesOptions)
  : {};
