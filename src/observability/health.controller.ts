import { Controller, Get } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { HealthCheck, HealthCheckService, type HealthCheckResult } from '@nestjs/terminus';
import { DeliveriesHealthIndicator } from 'nest-deliveries';
import { EmailHealthIndicator } from 'nest-deliveries/email';

@ApiTags('health')
@Controller('health')
export class HealthController {
  constructor(
    private readonly health: HealthCheckService,
    private readonly deliveries: DeliveriesHealthIndicator,
    private readonly email: EmailHealthIndicator,
  ) {}

  /** Liveness: checks nothing outside the process, since a restart would not fix it. */
  @Get('live')
  @HealthCheck()
  live(): Promise<HealthCheckResult> {
    return this.health.check([() => this.deliveries.liveness()]);
  }

  /** Readiness: whether the process can handle requests. */
  @Get('ready')
  @HealthCheck()
  ready(): Promise<HealthCheckResult> {
    return this.health.check([() => this.deliveries.readiness(), () => this.email.check()]);
  }
}
