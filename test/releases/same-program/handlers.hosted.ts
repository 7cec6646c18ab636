// An application with handlers that the rules for payloads, signals and keys must leave as it was in 2.0.0.
import { once } from 'node:events';
import { ValidationPipe } from '@nestjs/common';
import { Expose, Transform, Type } from 'class-transformer';
import { IsInt, IsString, ValidateNested } from 'class-validator';
import { deliveryEvent, DeliveryHandler, type Handling } from 'nest-deliveries';
import { Column, Entity, PrimaryColumn } from 'typeorm';
import type { Hosted } from '../../support/releases/host.child';
import { sharedKeys } from '../../support/releases/shared-keys';
import { openApp } from './small-app';
import { closeAll, stage } from './stage';

class OrderPlaced {
  constructor(
    readonly orderId: string,
    readonly at: Date,
  ) {}

  get label(): string {
    return `#${this.orderId}`;
  }
}

class LineDto {
  @Expose() @IsString() sku!: string;
  @Expose() @IsInt() @Type(() => Number) count!: number;
}

class OrderDto {
  @IsString() @Transform(({ value }: { value: string }) => value.trim()) note!: string;
  @ValidateNested() @Type(() => LineDto) lines!: LineDto[];
}

@Entity()
class Product {
  @PrimaryColumn('text') id = 'lamp';
  @Column('integer') cents = 4_900;
}

const body = { note: ' Ring twice ', lines: [{ sku: 'lamp', count: '2' }] };
const payloads = {
  'a plain event class': () => new OrderPlaced('1001', new Date(0)),
  'DTOs from ValidationPipe': () =>
    new ValidationPipe({ transform: true }).transform(body, { type: 'body', metatype: OrderDto }),
  'an entity that hides nothing': () => ({ product: new Product() }),
};

type Job = { readonly id: string; readonly shop: string; readonly at?: number };
const events = {
  happened: deliveryEvent<unknown>('happened'),
  fetchAsked: deliveryEvent<string>('fetch_asked'),
  orderPaid: deliveryEvent<Job>('order_paid'),
  reminderSet: deliveryEvent<Job>('reminder_set'),
};

export type Request =
  | { readonly instance: keyof typeof payloads }
  | { readonly event: keyof typeof events; readonly payload: unknown };

/** Each request emits an event, runs what is due, and returns what the handlers have got and how its delivery stands. */
export async function start([, url]: string[]): Promise<Hosted> {
  const got: unknown[] = [];
  const ofShop = { tenant: ({ shop }: Job) => shop, ...sharedKeys };

  class Shop {
    @DeliveryHandler(events.happened, { name: 'log' })
    log(payload: unknown): void {
      got.push(payload);
    }

    @DeliveryHandler(events.fetchAsked, { name: 'crm', sendTimeout: '1s' })
    async post(target: string, { signal }: Handling): Promise<void> {
      // The handler's own signal must get no listener of the test.
      const timedOut = once(AbortSignal.any([signal]), 'abort');
      got.push((await fetch(target, { signal })).status);
      await timedOut;
    }

    @DeliveryHandler(events.orderPaid, { name: 'invoice', dedupeKey: ({ id }) => id, ...ofShop })
    invoice({ id }: Job): void {
      got.push(`invoice ${id}`);
    }

    @DeliveryHandler(events.reminderSet, {
      name: 'reminder',
      latestOnly: ({ id }) => id,
      notBefore: ({ at }) => new Date(at ?? 0),
      ...ofShop,
    })
    remind({ id, at }: Job): void {
      if (at) got.push(`reminder ${id}`);
    }
  }

  stage.connection = url!;
  const { recorder, tester } = await openApp({ providers: [Shop] });
  return {
    async answer(request: Request) {
      const event =
        'instance' in request
          ? events.happened(await payloads[request.instance]())
          : events[request.event](request.payload as never);
      const { deliveries } = await recorder.emit(event);
      const outcomes = (await tester.drain()).map(({ outcome }) => outcome);
      return { state: deliveries[0]!.state, outcomes, got: got.splice(0) };
    },
    stop: closeAll,
  };
}
