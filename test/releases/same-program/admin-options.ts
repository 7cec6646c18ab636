import type { AdminOptions } from 'nest-deliveries';
import { type Release, releases } from '../../support/releases/checkout';

/** The release on which this process runs its programs. `host.child.ts` gets it as its argument. */
const release = process.argv[2] as Release;

/** Makes every user an operator. The releases before 3.0.0 do that by themselves, and refuse the option. */
export function withOperators(admin: Omit<AdminOptions, 'isOperator'>): AdminOptions {
  const refusesOption = release in releases && !(Number.parseInt(release, 10) >= 3);
  return refusesOption ? (admin as AdminOptions) : { ...admin, isOperator: () => true };
}
