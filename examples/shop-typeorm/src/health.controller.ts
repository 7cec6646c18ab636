import { Controller, Get } from '@nestjs/common';
import { HealthCheck, HealthCheckService } from '@nestjs/terminus';
import { DeliveriesHealthIndicator } from 'nest-deliveries';

@Controller('health')
export class HealthController {
  constructor(
    private readonly health: HealthCheckService,
    private readonly deliveries: DeliveriesHealthIndicator,
  ) {}

  /** Answers 503 if this process can't store and send deliveries. */
  @Get()
  @HealthCheck()
  check() {
    return this.health.check([() => this.deliveries.readiness()]);
  }
}
