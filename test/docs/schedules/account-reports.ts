import { BadRequestException, Injectable } from '@nestjs/common';
import { deliveryEvent, DeliveryHandler, DeliveryRecorder, InvalidRequestError, type PayloadOf } from 'nest-deliveries';

export const reportDue = deliveryEvent<{ accountId: string; at: string }>('report_due');

@Injectable()
export class AccountReports {
  readonly sent: string[] = [];

  constructor(private readonly recorder: DeliveryRecorder) {}

  async choose(accountId: string, cron: string, timeZone: string): Promise<Date> {
    try {
      return await this.recorder.transaction(async (tx) => {
        const nextAt = await this.recorder.schedule(tx, reportDue, {
          key: accountId,
          cron,
          timeZone,
          payload: { accountId },
        });
        return nextAt;
      });
    } catch (error) {
      throw error instanceof InvalidRequestError ? new BadRequestException(`${error.path} ${error.rule}`) : error;
    }
  }

  async stop(accountId: string): Promise<void> {
    await this.recorder.transaction(async (tx) => {
      await this.recorder.unschedule(tx, reportDue, accountId);
    });
  }

  @DeliveryHandler(reportDue, { name: 'account-report', latestOnly: (event) => event.accountId })
  async write({ accountId, at }: PayloadOf<typeof reportDue>) {
    await this.sendReport(accountId, new Date(at));
  }

  private async sendReport(accountId: string, until: Date): Promise<void> {
    this.sent.push(`${accountId} ${until.toISOString().slice(11, 16)}`);
  }
}
