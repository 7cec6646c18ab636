import type { EntityManager } from 'typeorm';

export interface Account {
  readonly id: string;
  readonly name: string;
}

export interface Subscription {
  readonly id: number;
  readonly url: string;
  readonly secret: string | null;
  readonly events: string[];
  readonly shop: string | null;
  readonly active: boolean;
}

/** The sender that the application had before. */
export abstract class OldSender {
  abstract enqueue(tx: EntityManager, accountId: string, event: string, data: object): Promise<void>;
}
