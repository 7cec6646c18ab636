import { Controller, Get } from '@nestjs/common';
import { HealthCheck, HealthCheckService, type HealthIndicatorResult } from '@nestjs/terminus';
import { DeliveryOperations } from 'nest-deliveries';

@Controller('health/warehouse')
export class WarehouseHealthController {
  constructor(
    private readonly health: HealthCheckService,
    private readonly operations: DeliveryOperations,
  ) {}

  @Get()
  @HealthCheck()
  check() {
    return this.health.check([() => this.warehouse()]);
  }

  private async warehouse(): Promise<HealthIndicatorResult> {
    const { failingSince, lastError, waiting } = await this.operations.receiver({ channel: 'warehouse' });
    // An invalid order sets failingSince too, but leaves nothing waiting.
    const isDown = failingSince !== null && waiting > 0;
    return { warehouse: isDown ? { status: 'down', failingSince, lastError, waiting } : { status: 'up' } };
  }
}
