import { testNewestTransactional } from './newest-transactional';

testNewestTransactional('ASYNC_LOCAL_STORAGE');
