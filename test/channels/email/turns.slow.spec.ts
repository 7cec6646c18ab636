import { describeTurns } from './support/turns';

describeTurns(200);
