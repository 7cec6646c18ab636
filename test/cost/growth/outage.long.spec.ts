import { testOutage } from './support/outage';

testOutage(50_000, 60_000);
testOutage(50_000, 90_000, false);
