import { type ExecutionContext, Injectable } from '@nestjs/common';
import { HealthController } from '../guides/health.controller';
import { MetricsController } from '../guide/metrics.controller';
import { CronController } from './serverless';

/** The class of `@nestjs/cache-manager`, which only `neighbours.long.spec.ts` installs. */
declare class CacheInterceptor {
  protected isRequestCacheable(context: ExecutionContext): boolean;
}

@Injectable()
export class AppCacheInterceptor extends CacheInterceptor {
  protected override isRequestCacheable(context: ExecutionContext): boolean {
    const uncached: unknown[] = [HealthController, MetricsController, CronController];
    return !uncached.includes(context.getClass()) && super.isRequestCacheable(context);
  }
}
