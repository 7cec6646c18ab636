// A library that several applications of a workspace share. It may get another copy of nest-deliveries than the application.
import { Inject, Injectable } from '@nestjs/common';
import { deliveriesToken, deliveryEvent, DeliveryHandler, DeliveryRecorder, gaveUp, scheduled } from 'nest-deliveries';

export const orderPlaced = deliveryEvent<{ orderId: string }>('order_placed');

class CardDeclinedError extends Error {
  override name = 'CardDeclinedError';
}

@Injectable()
export class Orders {
  /** The error code of the first charge that has failed. */
  readonly failure: Promise<string>;
  private noteFailure!: (code: string) => void;

  constructor(@Inject(deliveriesToken(DeliveryRecorder)) private readonly recorder: DeliveryRecorder) {
    this.failure = new Promise((resolve) => (this.noteFailure = resolve));
  }

  async place(orderId: string): Promise<void> {
    await this.recorder.emit(orderPlaced({ orderId }));
  }

  @DeliveryHandler(orderPlaced, { name: 'charge', maxAttempts: 1 })
  charge(): void {
    throw new CardDeclinedError();
  }

  @DeliveryHandler(gaveUp(orderPlaced, 'charge'), { name: 'charge-failed' })
  chargeFailed({ error }: { error: string }): void {
    this.noteFailure(error);
  }

  @DeliveryHandler(scheduled('0 6 * * *'), { name: 'daily-report' })
  report(): void {}
}
