// @starts-first
import { checkHistories } from './check-histories';

// In the long run this test has one of two cores; two lanes keep that core busy while PostgreSQL works.
it('no rule is broken in 2,000 random histories', async () => {
  expect(await checkHistories(2_000, 2)).toBeGreaterThanOrEqual(2_000);
});
