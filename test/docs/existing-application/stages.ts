import { Injectable } from '@nestjs/common';
import { DeliveriesModule, DeliveryRecorder } from 'nest-deliveries';
import { signedUp } from './events';

@Injectable()
export class SignUps {
  constructor(private readonly recorder: DeliveryRecorder) {}

  async announce(account: { id: string }, lang: string): Promise<void> {
    await this.recorder.emit(signedUp({ accountId: account.id, lang }));
  }
}

export const safeForScripts = () => [
  // In the imports of AppModule:
  DeliveriesModule.forRoot({ run: ['1', 'true'].includes(process.env.RECORD_ONLY ?? '') ? [] : undefined }),
];

export const withSchemaPerWorker = () => [
  DeliveriesModule.forRoot({ schema: `deliveries${process.env.JEST_WORKER_ID ?? ''}` }),
];
