import { Injectable } from '@nestjs/common';
import { DeliveryHandler, DeliveryRecorder, type PayloadOf, skipped } from 'nest-deliveries';
import { EmailHandler } from 'nest-deliveries/email';
import { Database } from './database';
import { exportEnded, exportFailed } from './export-events';

@Injectable()
export class ExportNotices {
  constructor(
    private readonly db: Database,
    private readonly recorder: DeliveryRecorder,
  ) {}

  @DeliveryHandler(exportFailed, { name: 'export-failed', transactional: true })
  async markFailed({ payload: { exportId }, error }: PayloadOf<typeof exportFailed>) {
    const [job] = await this.db.query('SELECT status FROM exports WHERE id = $1 FOR UPDATE', [exportId]);
    if (job?.status !== 'waiting' && job?.status !== 'running') return;
    await this.db.query(`UPDATE exports SET status = 'failed', error = $2 WHERE id = $1`, [exportId, error]);
    await this.recorder.emit(exportEnded({ exportId }));
  }

  @EmailHandler(exportEnded, { name: 'export-email' })
  async notify({ exportId }: PayloadOf<typeof exportEnded>) {
    const sql = 'SELECT e.status, a.email FROM exports e JOIN accounts a ON a.id = e.account_id WHERE e.id = $1';
    const [job] = await this.db.query(sql, [exportId]);
    if (job?.status !== 'done' && job?.status !== 'failed') return skipped('outdated');
    const subject = job.status === 'done' ? 'Your export is ready' : 'Your export has failed';
    return { to: job.email, subject, text: `${subject}: https://shop.example/exports/${exportId}` };
  }
}
