import { setTimeout as sleep } from 'node:timers/promises';
import { MailerModule } from '@nestjs-modules/mailer';
import { Inject, Injectable, type Type } from '@nestjs/common';
import { deliveryEvent, DeliveryHandler, type DeliveryHandlerOptions, type Handling } from 'nest-deliveries';
import { EmailHandler, EmailModule } from 'nest-deliveries/email';
import { DataSource, type EntityManager } from 'typeorm';
import type { TestOptions } from '../../../support/deliveries-app';
import { rarePolls } from '../../../support/deliveries-app';

export interface Order {
  readonly order: number;
}

export const orderPaid = deliveryEvent<Order>('order_paid');

/** Retries come only when the test moves the clock. */
export const pace: TestOptions = {
  ...rarePolls,
  retry: Array.from({ length: 30 }, () => '3m' as const),
  lease: '3m',
  sendTimeout: '2m',
  shutdownGrace: '2s',
  logAttempts: 'none',
};

/** A handler that notes each order in the table `done`, unless `before` throws or returns an outcome. */
export function handler(options: DeliveryHandlerOptions<Order>, before?: (order: number) => unknown): Type {
  @Injectable()
  class Handler {
    constructor(@Inject(DataSource) private readonly dataSource: DataSource) {}

    @DeliveryHandler(orderPaid, options)
    async handle({ order }: Order, { tx }: Handling<EntityManager | undefined>): Promise<unknown> {
      const outcome = await before?.(order);
      if (outcome) return outcome;
      await (tx ?? this.dataSource).query('INSERT INTO done VALUES ($1, $2)', [options.name, order]);
      return undefined;
    }
  }
  return Handler;
}

export function emailHandler(name: string, before?: (order: number) => void, options: { lateAfter?: '2m' } = {}): Type {
  class Handler {
    @EmailHandler(orderPaid, { name, ...options })
    handle({ order }: Order) {
      before?.(order);
      return { to: 'ada@example.com', subject: `Order ${order}`, text: 'Thank you' };
    }
  }
  return Handler;
}

export const withEmail = (port: number): TestOptions => ({
  imports: [
    MailerModule.forRoot({ transport: { host: '127.0.0.1', port }, defaults: { from: 'shop@example.com' } }),
    EmailModule.forRoot({}),
  ],
});

export function bug(): never {
  throw new TypeError('a bug');
}

export interface Crashing {
  readonly culprit: string;
  /** It kills its process for the orders that are divisible by this. */
  readonly every: number;
  readonly neighbours: readonly string[];
}

/** The neighbours take a moment, so that a crash interrupts them too. */
export const crashingHandlers = ({ culprit, every, neighbours }: Crashing): Type[] => [
  handler({ name: culprit }, (order) => order % every === 0 && process.kill(process.pid, 'SIGKILL')),
  ...neighbours.map((name) => handler({ name }, () => sleep(20))),
];
