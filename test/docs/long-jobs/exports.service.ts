import { Injectable } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import { Database } from './database';
import { exportAsked } from './export-events';

@Injectable()
export class ExportsService {
  constructor(
    private readonly db: Database,
    private readonly recorder: DeliveryRecorder,
  ) {}

  start(accountId: string): Promise<string> {
    return this.db.transaction(async (query) => {
      const [{ id }] = await query(
        'INSERT INTO exports (account_id, total) SELECT $1, count(*) FROM orders WHERE account_id = $1 RETURNING id',
        [accountId],
      );
      await this.recorder.emit(exportAsked({ exportId: id }));
      return id;
    });
  }

  async find(accountId: string, id: string) {
    const sql = 'SELECT status, exported, total, result, error FROM exports WHERE account_id = $1 AND id = $2';
    const [found] = await this.db.query(sql, [accountId, id]);
    return found;
  }

  async cancel(accountId: string, id: string): Promise<void> {
    const sql = `UPDATE exports SET status = 'cancelled' WHERE account_id = $1 AND id = $2 AND status <> 'done'`;
    await this.db.query(sql, [accountId, id]);
  }
}
