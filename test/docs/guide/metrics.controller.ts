import { Controller, Get, Header } from '@nestjs/common';
import { DeliveriesMetrics } from 'nest-deliveries';

@Controller()
export class MetricsController {
  constructor(private readonly metrics: DeliveriesMetrics) {}

  @Get()
  @Header('content-type', 'text/plain; version=0.0.4')
  show() {
    return this.metrics.registry?.metrics();
  }
}
