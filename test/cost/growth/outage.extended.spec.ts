import { testOutage } from './support/outage';

testOutage(5_000, 25_000);
testOutage(5_000, 30_000, false);
