import { Inject, Injectable } from '@nestjs/common';
import { type OwnDatabase, QueueSeam } from '../../../../queue/src';
import { tenantDatabaseToken } from '../../core/tokens';

/**
 * Access to the tables on connections that only customers' requests use. Many such requests at once must not keep
 * operators, metrics and workers from the database.
 */
@Injectable()
export class TenantTables {
  readonly schema: string;

  constructor(
    seam: QueueSeam,
    @Inject(tenantDatabaseToken) readonly database: OwnDatabase,
  ) {
    this.schema = seam.schema;
  }
}
