import { describeCosts } from './jobs';

describeCosts(10_000);
