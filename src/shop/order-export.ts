import { Injectable } from '@nestjs/common';
import {
  deliveryEvent,
  DeliveryHandler,
  DeliveryOperations,
  DeliveryRecorder,
  type DeliverySummary,
  type Handling,
  type JobStatus,
  type PayloadOf,
} from 'nest-deliveries';
import { setTimeout as sleep } from 'node:timers/promises';
import { DataSource } from 'typeorm';
import { ExportFiles } from './export-files';

/** The event that starts an export. Orders after `lastOrder` are left out, so that the export ends. */
const exportRequested = deliveryEvent<{ lastOrder: number; total: number }>('export_asked');

export interface ExportProgress {
  readonly percent: number;
  readonly exported: number;
  /** The number of the last exported order. The next attempt continues after it. */
  readonly afterOrder: number;
  /** The length of the file after that order. */
  readonly bytes: number;
}

export type ExportJob = JobStatus<ExportProgress, PayloadOf<typeof exportRequested>>;

/** The export is slow on purpose, so that there is time to watch it and to cancel it. */
const pace = { parts: 25, pauseMs: 400 };

const maxListedExports = 20;

/** Exports all orders as JSON Lines. It has no table: its progress and its position are the handler's output. */
@Injectable()
export class OrderExport {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly operations: DeliveryOperations,
    private readonly dataSource: DataSource,
    private readonly files: ExportFiles,
  ) {}

  /**
   * Starts an export of the orders that exist now.
   *
   * @returns the id of the event
   */
  start(): Promise<string> {
    return this.recorder.transaction(async (tx) => {
      const [orders] = await tx.query<[PayloadOf<typeof exportRequested>]>(
        'SELECT coalesce(max(number), 0) AS "lastOrder", count(*)::integer AS total FROM orders',
      );
      const { eventId } = await this.recorder.record(tx, exportRequested(orders));
      return eventId;
    });
  }

  /** Returns the newest exports. The queue deletes each one after its retention. */
  async latest(): Promise<readonly DeliverySummary[]> {
    return (await this.operations.list({ handler: 'order-export', limit: maxListedExports })).deliveries;
  }

  /**
   * Returns the status of an export.
   *
   * @param timeout how long to wait for its end, in ms
   */
  find(eventId: string, timeout = 0): Promise<ExportJob> {
    return this.operations.waitFor(eventId, 'order-export', { timeout });
  }

  async cancel(eventId: string): Promise<void> {
    const job = await this.find(eventId);
    await this.operations.cancel(job.id, { actor: 'you' });
  }

  @DeliveryHandler(exportRequested, { name: 'order-export', sendTimeout: '10m', maxAttempts: 5, concurrency: 2 })
  async run({ lastOrder, total }: PayloadOf<typeof exportRequested>, { delivery, signal }: Handling): Promise<void> {
    await this.files.deleteOld();
    const stored = (await this.operations.show(delivery.id)).output as ExportProgress | null;
    let progress = stored ?? { percent: 0, exported: 0, afterOrder: 0, bytes: 0 };
    while (progress.percent < 100) {
      await sleep(pace.pauseMs, undefined, { signal });
      const orders = await this.dataSource.query<{ number: number }[]>(
        'SELECT number, placed_at, store, item, status FROM orders WHERE number > $1 AND number <= $2 ORDER BY number LIMIT $3',
        [progress.afterOrder, lastOrder, Math.ceil(total / pace.parts)],
      );
      const lines = orders.map((order) => `${JSON.stringify(order)}\n`).join('');
      const bytes = await this.files.write(delivery.id, progress.bytes, lines);
      const exported = progress.exported + orders.length;
      const afterOrder = orders.at(-1)?.number ?? lastOrder;
      const percent = afterOrder === lastOrder ? 100 : Math.min(99, Math.floor((100 * exported) / total));
      progress = { percent, exported, afterOrder, bytes };
      await this.operations.setOutput(delivery, progress);
    }
  }
}
