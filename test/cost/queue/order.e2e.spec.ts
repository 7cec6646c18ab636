// @starts-first
import { testCosts } from './support/order-cases';

testCosts({ waiting: 10_000, keys: 1_000, behindFailed: 5, scheduled: 20_000 });
