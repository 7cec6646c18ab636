import { Injectable } from '@nestjs/common';
import { DeliveryHandler, type Handling, type PayloadOf } from 'nest-deliveries';
import type { EntityManager } from 'typeorm';
import { orderPlaced } from './order-placed';

@Injectable()
export class Loyalty {
  /**
   * Adds loyalty points for an order. They commit together with the delivery's success, so a crash can't add them
   * twice. A deleted account gets none.
   */
  @DeliveryHandler(orderPlaced, { name: 'loyalty', transactional: true })
  async addPoints({ accountId }: PayloadOf<typeof orderPlaced>, { tx }: Handling<EntityManager>): Promise<void> {
    await tx.query(
      `INSERT INTO loyalty SELECT id, 10 FROM accounts WHERE id = $1
       ON CONFLICT (account_id) DO UPDATE SET points = loyalty.points + excluded.points`,
      [accountId],
    );
  }
}
