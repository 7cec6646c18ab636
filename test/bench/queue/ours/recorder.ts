import type { INestApplicationContext } from '@nestjs/common';
import type { PoolClient } from 'pg';
import { DataSource, type EntityManager } from 'typeorm';
import { monotonic, type Kind, type Recorder } from '../contender';

/**
 * The application's own change. It bypasses TypeORM, which doesn't prepare statements, so that only the cost of
 * recording differs.
 */
async function writeBusinessRow({ queryRunner }: EntityManager, n: number): Promise<void> {
  const client = (await queryRunner!.connect()) as PoolClient;
  await client.query({ name: 'business', text: 'INSERT INTO business (note) VALUES ($1)', values: [`note ${n}`] });
}

/** @param record Called in the transaction of each change, with the first number and the kinds */
export function openRecorder(
  app: INestApplicationContext,
  record: (tx: EntityManager, n: number, kinds: readonly Kind[]) => Promise<unknown>,
): Recorder {
  const dataSource = app.get(DataSource);
  return {
    record: (n, kinds) =>
      dataSource.transaction(async (tx) => {
        await writeBusinessRow(tx, n);
        await record(tx, n, kinds);
        return monotonic();
      }),
    close: () => app.close(),
  };
}
