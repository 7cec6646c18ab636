import { DeliveryHandler, type Handling, type PayloadOf } from 'nest-deliveries';
import type { EntityManager } from 'typeorm';
import { accountCreated } from '../quick-start/events';

export class Credits {
  @DeliveryHandler(accountCreated, { name: 'credits', transactional: true })
  async grant({ accountId }: PayloadOf<typeof accountCreated>, { tx }: Handling<EntityManager>) {
    await tx.query('INSERT INTO credits (account_id, amount) VALUES ($1, 100)', [accountId]);
  }
}
