import { MailerModule } from '@nestjs-modules/mailer';
import type { Type } from '@nestjs/common';
import type { TestingModule } from '@nestjs/testing';
import { DeliveriesModule } from 'nest-deliveries';
import { EmailModule } from 'nest-deliveries/email';
import { hostDatabase, startApp, testPace } from '../../support/deliveries-app';
import { Database } from './database';
import { ExportNotices } from './export-notices';
import { Exporter } from './exporter';
import { ExportsService } from './exports.service';
import { PgDatabase } from './pg-database';

/** Starts the application of the page. @param client `TypeORM` or `pg` */
export const startExports = (client: string, url: string, relay: string, ...more: Type[]): Promise<TestingModule> =>
  startApp({
    imports: [
      ...(client === 'pg' ? [] : [hostDatabase(url)]),
      DeliveriesModule.forRoot({ ...testPace, shutdownGrace: 50, ...(client === 'pg' && { connection: url }) }),
      MailerModule.forRoot({ transport: relay, defaults: { from: 'exports@shop.example' } as object }),
      EmailModule.forRoot(),
      ...more,
    ],
    providers: [
      { provide: Database, useClass: client === 'pg' ? PgDatabase : Database },
      ExportsService,
      Exporter,
      ExportNotices,
    ],
  });
