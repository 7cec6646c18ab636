import { Controller, Get, Header } from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import { DeliveriesMetrics } from 'nest-deliveries';

/** Serves this application's own registry. The controller of PrometheusModule would serve the global one. */
@ApiExcludeController()
@Controller()
export class MetricsController {
  constructor(private readonly metrics: DeliveriesMetrics) {}

  @Get()
  @Header('content-type', 'text/plain; version=0.0.4; charset=utf-8')
  show(): Promise<string> {
    return this.metrics.registry!.metrics();
  }
}
