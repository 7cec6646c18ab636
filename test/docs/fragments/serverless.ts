import type { IncomingMessage } from 'node:http';
import { All, Controller, Req, UnauthorizedException } from '@nestjs/common';
import { DeliveryDrainer } from 'nest-deliveries';

@Controller('cron')
export class CronController {
  constructor(private readonly drainer: DeliveryDrainer) {}

  @All('deliveries')
  drain(@Req() { headers }: IncomingMessage) {
    const secret = process.env.CRON_SECRET;
    if (!secret || headers.authorization !== `Bearer ${secret}`) throw new UnauthorizedException();
    return this.drainer.drain({ for: '45s' });
  }
}
