import { Global, Module, type DynamicModule } from '@nestjs/common';
import { ScheduleModule } from '@nestjs/schedule';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesModule } from 'nest-deliveries';
import { OutboundHttpModule } from 'nest-deliveries/outbound-http';
import { Registry } from 'prom-client';
import { accountServiceModules } from './account-service';
import { ReplicaName, type Configuration } from './configuration';
import { databaseOptions, openDatabase } from './database';
import { ObservabilityModule } from './observability/observability.module';
import { OperatorAccess } from './operators/program.guard';
import { OperatorGuard, operatorRoutes } from './operators/operator.guard';
import { PartnersModule } from './partners/partners.module';
import { newSecrets } from './secrets';
import { ShopSettings } from './shop/settings';
import { ShopModule } from './shop/shop.module';
import { StartPageController } from './start-page/start-page.controller';
import { webhookSecrets } from './webhooks/webhook-secrets';
import { webhookModules } from './webhooks/webhooks';

@Global()
@Module({})
export class AppModule {
  static forRoot(configuration: Configuration): DynamicModule {
    const { databaseUrl, replica, operatorToken, ownsDatabase, testLogin, deliveries, outboundHttp, shop } =
      configuration;
    const operatorGuard =
      operatorToken === undefined ? undefined : new OperatorGuard(operatorToken, ownsDatabase && testLogin);
    const secrets = configuration.secrets ?? newSecrets();
    const registry = new Registry();
    const { canListen = true, onProgress } = configuration;
    // Only PGlite can't listen.
    const shopSettings = new ShopSettings(!canListen, onProgress);
    return {
      module: AppModule,
      imports: [
        TypeOrmModule.forRootAsync({
          useFactory: () => ({ ...databaseOptions(databaseUrl), retryAttempts: 3, retryDelay: 1_000 }),
          dataSourceFactory: openDatabase,
        }),
        ScheduleModule.forRoot(),
        // Migrate even with NODE_ENV=production, where `migrate` is off by default, so that a single command starts
        // everything.
        DeliveriesModule.forRoot({
          migrate: true,
          listen: canListen,
          metrics: { registry },
          // The shop's errors hold no secrets, and its visitors look for a bug.
          errorDetails: shop !== undefined,
          ...(operatorGuard && { admin: operatorRoutes(operatorGuard) }),
          ...(shop && shopSettings.load.deliveries),
          ...deliveries,
        }),
        OutboundHttpModule.forRoot({ isGlobal: true, ...outboundHttp }),
        ObservabilityModule.forRoot(registry),
        ...accountServiceModules(configuration),
        PartnersModule,
        ...webhookModules({ ...configuration, secrets }),
        ...(shop ? [ShopModule.forRoot(shop, webhookSecrets(secrets).keyring, shopSettings)] : []),
      ],
      controllers: shop ? [] : [StartPageController],
      providers: [
        { provide: ReplicaName, useValue: new ReplicaName(replica) },
        { provide: OperatorAccess, useValue: new OperatorAccess(operatorGuard) },
      ],
      exports: [ReplicaName, OperatorAccess],
    };
  }
}
