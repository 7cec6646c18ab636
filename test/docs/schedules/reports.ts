import { Injectable } from '@nestjs/common';
import { DeliveryHandler, scheduled } from 'nest-deliveries';

@Injectable()
export class Reports {
  readonly reported: Date[] = [];

  @DeliveryHandler(scheduled('0 6 * * *', { timeZone: 'Europe/Berlin' }), { name: 'daily-report' })
  async write({ at }: { at: string }) {
    await this.reportOnDayBefore(new Date(at));
  }

  async reportOnDayBefore(at: Date) {
    this.reported.push(at);
  }
}

@Injectable()
export class Usage {
  readonly metered: Date[] = [];

  @DeliveryHandler(scheduled('@hourly'), { name: 'meter-usage', orderingKey: () => 'all' })
  async meter({ at }: { at: string }) {
    await this.meterHourBefore(new Date(at));
  }

  async meterHourBefore(at: Date) {
    this.metered.push(at);
  }
}
