import type { QueueSeam } from '../../../queue/src';

/**
 * Access to the tables on connections that only customers' requests use. Many such requests at once must not keep
 * operators, metrics and workers from the database.
 */
export type TenantTables = Pick<QueueSeam, 'schema' | 'database'>;

/** The mutex that runs one call of each tenant at a time, so that many requests of one don't delay the others. */
export { KeyedMutex as Turns } from '../../../utils/src';
