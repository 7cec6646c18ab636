import { type DynamicModule, Module } from '@nestjs/common';
import { APP_FILTER } from '@nestjs/core';
import { RecoveryModule } from '../recovery/recovery.module';
import { ApiHintsController } from './api-hints.controller';
import { MissingPageFilter } from './missing-page.filter';
import { PublicPagesController } from './public-pages.controller';

/** The pages that emails link to. If the shop runs, it serves those that need a session. */
@Module({})
export class PagesModule {
  static forRoot({ hasShop }: { hasShop: boolean }): DynamicModule {
    return {
      module: PagesModule,
      imports: [RecoveryModule],
      controllers: hasShop ? [PublicPagesController] : [PublicPagesController, ApiHintsController],
      providers: [{ provide: APP_FILTER, useClass: MissingPageFilter }],
    };
  }
}
