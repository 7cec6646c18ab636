import 'reflect-metadata';
import { setTimeout as delay } from 'node:timers/promises';
import { Injectable } from '@nestjs/common';
import {
  DeliveryHandler,
  DeliveryOperations,
  DeliveryRecorder,
  failed,
  gaveUp,
  type Handling,
  postponed,
} from 'nest-deliveries';
import { DataSource, type EntityManager } from 'typeorm';
import { compileDeliveriesApp } from '../../../../support/deliveries-app';
import {
  addressFound,
  type Fault,
  type Import,
  importAsked,
  noteSql,
  pictureFound,
  type Row,
  rowRead,
  rowsPerImport,
  sendTimeoutMs,
  settings,
  steps,
} from './imports';

// A worker of the application that imports, or of the one that subscribes to addresses.

const [databaseUrl, application] = process.argv.slice(2) as [string, 'importer' | 'subscriber'];

/** Longer than the last step's postponement, so that the last step checks while only this work is left. */
const lingerMs = 1_600;

@Injectable()
class Importer {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly operations: DeliveryOperations,
    private readonly dataSource: DataSource,
  ) {}

  @DeliveryHandler(importAsked, { name: 'split', transactional: true })
  async split(job: Import) {
    await this.recorder.emit(Array.from({ length: rowsPerImport }, (_, n) => rowRead({ ...job, n })));
    await this.dieOnce(job, 'kill after the split');
  }

  /** It is not transactional, so its events commit before its end. */
  @DeliveryHandler(rowRead, { name: 'row' })
  async row(row: Row, { delivery }: Handling) {
    const timeout = AbortSignal.timeout(sendTimeoutMs);
    const isFirst = row.n === 0;
    if (row.fault === 'failed row' && isFirst) {
      return failed('bad_row');
    }
    if (row.fault === 'retry of a failed row' && row.n <= 1 && !(await this.hasNote(row, 'retry'))) {
      // The second row keeps the import open until the operator has retried the first.
      return isFirst ? failed('bad_row') : postponed('1s', { onlyThis: true });
    }
    if (row.fault === 'cancel of a running row') {
      if (!isFirst) {
        // The other rows record nothing, so only the cancelled attempt keeps the import open.
        return undefined;
      }
      while ((await this.operations.show(delivery.id)).status !== 'cancelled') {
        await delay(100, undefined, { signal: timeout });
      }
      // It ignores the cancel, but not its time limit, after which nothing is promised.
      await delay(lingerMs, undefined, { signal: timeout });
    }
    await this.recorder.emit(row.fault === 'subscriber is down' ? addressFound(row) : pictureFound(row));
    if (isFirst) {
      await this.dieOnce(row, 'kill after a row has recorded');
    }
    return undefined;
  }

  @DeliveryHandler(gaveUp(rowRead, 'row'), { name: 'row-failed', transactional: true, delay: lingerMs })
  async rowFailed({ payload }: { payload: Row | null }, { tx }: Handling<EntityManager>) {
    await tx.query(noteSql, [payload!.importId, 'row-failed', null]);
  }

  @DeliveryHandler(pictureFound, { name: 'picture', transactional: true, delay: lingerMs })
  async picture({ importId }: Row, { tx }: Handling<EntityManager>) {
    await tx.query(noteSql, [importId, 'picture', null]);
  }

  @DeliveryHandler(importAsked, { name: 'done', transactional: true, concurrency: 1 })
  async finish(job: Import, { delivery, tx }: Handling<EntityManager>) {
    const { hasEnded, counts } = await this.operations.eventProgress(delivery.eventId, steps);
    if (!hasEnded) {
      return postponed('1s', { onlyThis: true });
    }
    await tx.query(noteSql, [job.importId, 'done', JSON.stringify(counts)]);
    await this.dieOnce(job, 'kill in the last step');
    return undefined;
  }

  private async hasNote({ importId }: Import, step: string): Promise<boolean> {
    const sql = 'SELECT FROM notes WHERE import_id = $1 AND step = $2';
    return (await this.dataSource.query<unknown[]>(sql, [importId, step])).length > 0;
  }

  /**
   * Kills this process the first time that an import with this fault gets here. The note commits outside the handler's
   * transaction.
   */
  private async dieOnce(job: Import, fault: Fault): Promise<void> {
    if (job.fault === fault && !(await this.hasNote(job, 'kill'))) {
      await this.recorder.outside(() => this.dataSource.query(noteSql, [job.importId, 'kill', null]));
      process.kill(process.pid, 'SIGKILL');
    }
  }
}

@Injectable()
class Subscriber {
  @DeliveryHandler(addressFound, { name: 'address', transactional: true })
  async address({ importId }: Row, { tx }: Handling<EntityManager>) {
    await tx.query(noteSql, [importId, 'address', null]);
  }
}

async function main(): Promise<void> {
  const isSubscriber = application === 'subscriber';
  const module = await compileDeliveriesApp(databaseUrl, [isSubscriber ? Subscriber : Importer], {
    ...settings,
    handlers: { subscribe: isSubscriber },
  });
  module.useLogger(process.env.TEST_LOG ? ['warn', 'error'] : false);
  await module.init();
  process.send!('started');
}

void main();
