import { MikroORM, RequestContext } from '@mikro-orm/postgresql';
import { Injectable } from '@nestjs/common';
import { DeliveriesModule, deliveryEvent, DeliveryHandler, DeliveryRecorder, type PayloadOf } from 'nest-deliveries';
import { ClsService } from 'nestjs-cls';
import { Transactional } from '@nestjs-cls/transactional';
import { signedUp } from './events';

/** A service of the application. The tests provide it. */
export abstract class Service {
  abstract add(id: string): Promise<void>;
}

@Injectable()
export class Newsletter {
  constructor(private readonly list: Service) {}

  @DeliveryHandler(signedUp, { name: 'newsletter' })
  async subscribe({ accountId }: PayloadOf<typeof signedUp>) {
    await this.list.add(accountId);
  }
}

@Injectable()
export class MikroOrmNewsletter {
  constructor(
    private readonly orm: MikroORM,
    private readonly list: Service,
  ) {}

  @DeliveryHandler(signedUp, { name: 'newsletter' })
  async subscribe({ accountId }: PayloadOf<typeof signedUp>) {
    await RequestContext.create(this.orm.em, () => this.list.add(accountId));
  }
}

export const orderPaid = deliveryEvent<{ orderId: string; tenantId: string }>('order_paid');

@Injectable()
export class Orders {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly cls: ClsService,
    private readonly invoices: Service,
  ) {}

  @Transactional()
  async pay(orderId: string, tenantId: string, afterwards?: () => void): Promise<void> {
    await this.recorder.emit(orderPaid({ orderId, tenantId }));
    afterwards?.();
  }

  @DeliveryHandler(orderPaid, { name: 'invoice', transactional: true })
  async invoice({ orderId, tenantId }: PayloadOf<typeof orderPaid>) {
    await this.cls.run(() => {
      this.cls.set('tenantId', tenantId);
      return this.invoices.add(orderId);
    });
  }
}

export const withMikroOrm = () => [
  DeliveriesModule.forRootAsync({
    inject: [MikroORM],
    useFactory: (orm: MikroORM) => ({
      connection: process.env.DATABASE_URL,
      transaction: (run) => orm.em.fork().transactional(run),
      standaloneCalls: 'direct',
    }),
  }),
];
