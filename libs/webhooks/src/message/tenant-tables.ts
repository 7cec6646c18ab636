import type { QueueSeam } from '../../../queue/src';

/**
 * Access to the tables on connections that only customers' requests use. Many such requests at once must not keep
 * operators, metrics and workers from the database.
 */
export type TenantTables = Pick<QueueSeam, 'schema' | 'database'>;
