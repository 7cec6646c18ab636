import { testCosts } from './support/order-cases';

testCosts({ waiting: 100_000, keys: 10_000, behindFailed: 100, scheduled: 1_000_000 });
