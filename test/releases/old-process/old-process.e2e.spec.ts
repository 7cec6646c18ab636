import { type Release, releases, withBackOffice } from '../support/checkout';
import { useRelease } from '../support/release-process';
import { testBackOffice } from './back-office';
import { testNewTables } from './new-tables';
import { testSleepers } from './sleepers';
import { testSubscriptions } from './subscriptions';

/** Processes of 0.1.0 are stopped for the upgrade. */
const supported = (Object.keys(releases) as Release[]).slice(1);
const isLong = Boolean(process.env.TEST_LONG);
const newest = supported.at(-1)!;
/** CI has the oldest and the newest release, and 1.2.0, whose worker functions a later migration drops. */
const tried: Release[] = isLong ? supported : [supported[0]!, '1.2.0', newest];

describe.each(tried)('a process of %s', (release) => {
  const start = useRelease(release);
  describe('on newer tables', () => {
    testNewTables(release, start);
  });
  if (isLong ? !withBackOffice.includes(release) : release !== newest) return;
  describe('beside a new process', () => {
    testBackOffice(release, start);
  });
  describe('with a blocked key', () => {
    testSleepers(start);
  });
  // The first release with handlers also claims those that it lacks, and postpones their deliveries by up to 30 s each time.
  if (release === withBackOffice[0]) return;
  describe('beside a subscriber', () => {
    testSubscriptions(release, start);
  });
});
