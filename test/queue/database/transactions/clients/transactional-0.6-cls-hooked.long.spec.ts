import { testNewestTransactional } from './newest-transactional';

testNewestTransactional('CLS_HOOKED');
