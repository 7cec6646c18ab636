import { describeTurns } from './support/turns';

describeTurns(5_000);
