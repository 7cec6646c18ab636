import { Injectable } from '@nestjs/common';
import { DeliveryHandler, DeliveryRecorder, type Handling, type PayloadOf } from 'nest-deliveries';
import { Database, type Query } from './database';
import { exportAsked, exportEnded } from './export-events';

@Injectable()
export class Exporter {
  constructor(
    private readonly db: Database,
    private readonly recorder: DeliveryRecorder,
  ) {}

  @DeliveryHandler(exportAsked, { name: 'export', sendTimeout: '1h', maxAttempts: 5, maxAge: '1d', concurrency: 2 })
  async run({ exportId }: PayloadOf<typeof exportAsked>, { signal }: Handling) {
    let hasMore = true;
    while (hasMore) {
      signal.throwIfAborted();
      hasMore = await this.db.transaction((query) => this.step(query, exportId));
    }
  }

  /** Exports the next 100 orders, and returns whether another step follows. */
  async step(query: Query, exportId: string): Promise<boolean> {
    const [job] = await query('SELECT * FROM exports WHERE id = $1 FOR UPDATE', [exportId]);
    if (!job || job.status === 'cancelled' || job.status === 'done') return false;

    const next = 'SELECT id, item FROM orders WHERE account_id = $1 AND id > $2 ORDER BY id LIMIT 100';
    const orders = await query(next, [job.account_id, job.last_order_id]);
    if (orders.length === 0) {
      await query(
        `UPDATE exports SET status = 'done', error = NULL, result = (
           SELECT coalesce(string_agg(lines, '' ORDER BY position), '') FROM export_parts WHERE export_id = $1)
         WHERE id = $1`,
        [exportId],
      );
      await this.recorder.emit(exportEnded({ exportId }));
      return false;
    }

    const lines = orders.map((order) => `${JSON.stringify(order)}\n`).join('');
    await query('INSERT INTO export_parts VALUES ($1, $2, $3)', [exportId, job.exported, lines]);
    await query(
      `UPDATE exports SET status = 'running', error = NULL, exported = exported + $2, last_order_id = $3 WHERE id = $1`,
      [exportId, orders.length, orders.at(-1).id],
    );
    return true;
  }
}
