import { Injectable } from '@nestjs/common';
import { DeliveryOperations, type Replay } from 'nest-deliveries';

@Injectable()
export class CatchUp {
  constructor(private readonly operations: DeliveryOperations) {}

  async reindex(productId: string, actor: string): Promise<Replay> {
    return this.operations.replay({ handler: 'search-index', subject: productId, again: true }, { actor });
  }
}
