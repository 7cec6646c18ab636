import { Injectable } from '@nestjs/common';
import { deliveryEvent, DeliveryHandler, DeliveryRecorder, type Handling, type PayloadOf } from 'nest-deliveries';
import type { Prisma } from './generated/client';

const accountCreated = deliveryEvent<{ accountId: string }>('account_created');

@Injectable()
export class AccountsService {
  constructor(private readonly recorder: DeliveryRecorder) {}

  signUp(handle: string): Promise<void> {
    return this.recorder.transaction(async (tx: Prisma.TransactionClient) => {
      const { id } = await tx.account.create({ data: { handle } });
      await this.recorder.emit(accountCreated({ accountId: id }));
    });
  }

  @DeliveryHandler(accountCreated, { name: 'credits', transactional: true })
  async grant({ accountId }: PayloadOf<typeof accountCreated>, { tx }: Handling<Prisma.TransactionClient>) {
    await tx.$executeRaw`INSERT INTO credits (account_id, amount) VALUES (${accountId}, 100)`;
  }
}
