// A worker whose handler notes which changes of its key it can see. Only today's code gives it `dedupeUntil`.
import { setTimeout as sleep } from 'node:timers/promises';
import { Test } from '@nestjs/testing';
import {
  DeliveriesModule,
  deliveryEvent,
  DeliveryHandler,
  DeliveryOperations,
  DeliveryRecorder,
  failed,
  type Handling,
} from 'nest-deliveries';
import { Pool } from 'pg';
import type { Hosted } from '../../support/releases/host.child';

export interface Snapshot {
  readonly key: string;
  /** What the attempts of its delivery do. */
  readonly plan?: 'succeed' | 'fail' | 'retry';
}

export const snapshotWanted = deliveryEvent<Snapshot>('snapshot_wanted');

export const snapshotTablesSql = `
CREATE TABLE changes (id integer PRIMARY KEY, key text NOT NULL);
CREATE TABLE runs (delivery_id uuid NOT NULL, attempts integer NOT NULL, release text NOT NULL, seen integer[] NOT NULL)`;

/** Reads the delivery's attempts and the changes in one snapshot. $1 id · $2 release · $3 key */
const noteRunSql = `
INSERT INTO runs SELECT id, attempts, $2, ARRAY (SELECT id FROM changes WHERE key = $3)
  FROM deliveries.deliveries WHERE id = $1`;

export async function start([release, connection]: string[]): Promise<Hosted> {
  const pool = new Pool({ connectionString: connection });
  const options = release === 'today' ? { dedupeUntil: 'ended' as const } : {};

  class Snapshots {
    @DeliveryHandler(snapshotWanted, { name: 'snapshot', dedupeKey: ({ key }) => key, retry: [30], ...options })
    async run({ key, plan }: Snapshot, { delivery, attempt }: Handling) {
      await pool.query(noteRunSql, [delivery.id, release, key]);
      await sleep(5);
      if (plan === 'retry' && attempt === 1) throw new Error('Try again');
      return plan === 'fail' ? failed('planned') : undefined;
    }
  }

  const settings = { connection, pollInterval: 50, migrate: false, metrics: false, logAttempts: 'none' } as const;
  const imports = [DeliveriesModule.forRoot(settings)];
  const app = await (await Test.createTestingModule({ imports, providers: [Snapshots] }).compile()).init();

  /** Records an event and returns its delivery, or retries a delivery and returns the error or null. */
  async function answer(request: { emit: Snapshot } | { retry: string }) {
    if ('emit' in request) return (await app.get(DeliveryRecorder).emit(snapshotWanted(request.emit))).deliveries[0];
    const retried = app.get(DeliveryOperations).retry(request.retry, { actor: 'ops' });
    return await retried.then(() => null, String);
  }

  return { answer, stop: () => app.close().then(() => pool.end()) };
}
