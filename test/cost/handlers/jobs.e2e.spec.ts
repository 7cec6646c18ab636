// @starts-first
import { describeCosts } from './jobs';

describeCosts(1_000);
