// @runs-alone
// Its five processes must recover within two leases, which they can't if other load tests take the cores.
import { testChain } from './chain';

testChain([2, 3, 4], 2, { isAlone: true });

describe('behind PgBouncer', () => {
  testChain([5], 1, { pooled: true, isAlone: true });
});
