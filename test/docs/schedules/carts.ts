import { Injectable } from '@nestjs/common';
import { CronExpression } from '@nestjs/schedule';
import { DeliveryHandler, scheduled } from 'nest-deliveries';

/** TypeORM's `DataSource`, or a `Pool` of `pg`. */
export abstract class Database {
  abstract query(sql: string): Promise<unknown>;
}

@Injectable()
export class Carts {
  constructor(private readonly database: Database) {}

  @DeliveryHandler(scheduled(CronExpression.EVERY_HOUR), { name: 'expire-carts', sendTimeout: '10m' })
  async expire() {
    await this.database.query(`DELETE FROM carts WHERE changed_at < now() - interval '30 days'`);
  }
}
