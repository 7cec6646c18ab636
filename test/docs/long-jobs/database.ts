import { Injectable } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import type { EntityManager } from 'typeorm';

export type Query = (sql: string, values: unknown[]) => Promise<any[]>;

@Injectable()
export class Database {
  constructor(protected readonly recorder: DeliveryRecorder) {}

  transaction<T>(work: (query: Query) => Promise<T>): Promise<T> {
    return this.recorder.transaction((tx: EntityManager) => work((sql, values) => tx.query(sql, values)));
  }

  query: Query = (sql, values) => this.transaction((query) => query(sql, values));
}
