import { Injectable } from '@nestjs/common';
import type { PoolClient } from 'pg';
import { Database, type Query } from './database';

@Injectable()
export class PgDatabase extends Database {
  override transaction<T>(work: (query: Query) => Promise<T>): Promise<T> {
    return this.recorder.transaction((tx: PoolClient) => work(async (...args) => (await tx.query(...args)).rows));
  }
}
