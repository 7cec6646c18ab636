import { Controller, Get, Header } from '@nestjs/common';
import { DeliveriesMetrics, Uncached } from 'nest-deliveries';

@Controller()
export class MetricsController {
  constructor(private readonly metrics: DeliveriesMetrics) {}

  @Get()
  @Header('content-type', 'text/plain; version=0.0.4')
  @Uncached()
  show() {
    return this.metrics.registry?.metrics();
  }
}
