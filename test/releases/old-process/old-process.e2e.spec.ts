import { longOnly } from '../../support/long-run';
import { lastRelease } from '../../support/releases/checkout';
import { useRelease } from '../../support/releases/release-process';
import { testBackOffice } from './back-office';
import { testNewTables } from './new-tables';
import { testSleepers } from './sleepers';
import { testSubscriptions } from './subscriptions';

describe(`a process of ${lastRelease}`, () => {
  const start = useRelease(lastRelease);
  describe('on newer tables', () => {
    testNewTables(start, [...longOnly('new'), 'upgraded']);
  });
  describe('beside a new process', () => {
    testBackOffice(start);
  });
  describe('with a blocked key', () => {
    testSleepers(start);
  });
  describe('beside a subscriber', () => {
    testSubscriptions(start);
  });
});
