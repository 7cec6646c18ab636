import { MikroORM, RequestContext } from '@mikro-orm/postgresql';
import { DeliveriesModule } from 'nest-deliveries';
import { ClsService } from 'nestjs-cls';
import { DataSource } from 'typeorm';

const handlersWithoutTenant = new Set(['email-queue']);

export const withRowLevelSecurity = () => [
  DeliveriesModule.forRootAsync({
    inject: [ClsService, DataSource],
    useFactory: (cls: ClsService, dataSource: DataSource) => ({
      handlers: {
        around: ({ handler, payload }, run) =>
          cls.run(() => {
            // A reaction has the original payload inside its own. That of a queued email has `data`.
            const tenantId = payload?.tenantId ?? payload?.payload?.tenantId ?? payload?.payload?.data?.tenantId;
            if (!tenantId && !handlersWithoutTenant.has(handler)) throw new Error('The event has no tenantId');
            cls.set('tenantId', tenantId);
            return run();
          }),
      },
      standaloneCalls: 'transaction',
      transaction: (run) =>
        dataSource.transaction(async (tx) => {
          await tx.query(`SELECT set_config('app.tenant', $1, true)`, [cls.get('tenantId')]);
          return run(tx);
        }),
    }),
  }),
];

export const withRequestContext = () => [
  DeliveriesModule.forRootAsync({
    inject: [MikroORM],
    useFactory: (orm: MikroORM) => ({
      connection: process.env.DATABASE_URL,
      handlers: { around: (_, run) => RequestContext.create(orm.em, run) },
      transaction: (run) => orm.em.fork().transactional(run),
      standaloneCalls: 'direct',
    }),
  }),
];
