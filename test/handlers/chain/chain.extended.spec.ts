// @starts-first
import { testChain } from './chain';

testChain([1], 1);
