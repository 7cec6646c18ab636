import { describeTurns } from './support/urgent-before-newsletters';

describeTurns(5_000);
