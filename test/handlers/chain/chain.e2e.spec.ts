// It has limits on time and needs a whole core. As one of the smallest files it starts last, when few others run.
import { testChain } from './chain';

testChain([1], 1);
