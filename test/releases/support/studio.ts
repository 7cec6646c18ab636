// The part of the shop that has outputs, priorities, a postponed job, seats and a schedule that is off.
// It runs on 1.3.0 and later.
import { Injectable, type Type } from '@nestjs/common';
import {
  deliveryEvent,
  DeliveryHandler,
  DeliveryOperations,
  type Handling,
  type Outcome,
  postponed,
  scheduled,
  succeeded,
} from 'nest-deliveries';
import { type Booking, messageOf } from './bookings';
import type { Message } from './fixture';

export const portraitAsked = deliveryEvent<Booking>('portrait_asked');
export const albumAsked = deliveryEvent<Booking>('album_asked');
export const filmHandedIn = deliveryEvent<Booking>('film_handed_in');
export const printAsked = deliveryEvent<Booking & { readonly level: number }>('print_asked');

export const portraitResult = { file: 'Porträt "Ada".png', sizes: [640, 1280], credit: null, author: { id: 7 } };
export const albumProgress = { percent: 40, page: 12 };

interface StudioOptions {
  /** Leaves albums in flight and postpones films, as the process that fills the fixture does. */
  readonly leavesWorkOpen?: boolean;
  readonly isScheduleOn?: boolean;
}

/** @param handled gets a message for each call of a handler */
export function studio(handled: Message[], { leavesWorkOpen = false, isScheduleOn = false }: StudioOptions = {}): Type {
  @Injectable()
  class Studio {
    constructor(private readonly operations: DeliveryOperations) {}

    @DeliveryHandler(portraitAsked, { name: 'portrait' })
    async takePortrait(booking: Booking, { delivery }: Handling): Promise<void> {
      handled.push(messageOf('portrait', booking));
      await this.operations.setOutput(delivery, portraitResult);
    }

    @DeliveryHandler(albumAsked, { name: 'album', globalConcurrency: 1 })
    async bindAlbum(booking: Booking, { delivery }: Handling): Promise<void> {
      handled.push(messageOf('album', booking));
      if (leavesWorkOpen) {
        await this.operations.setOutput(delivery, albumProgress);
        await new Promise(() => {});
      }
    }

    @DeliveryHandler(filmHandedIn, { name: 'film' })
    developFilm(booking: Booking): Outcome {
      handled.push(messageOf('film', booking));
      return leavesWorkOpen ? postponed('20m', { onlyThis: true }) : succeeded();
    }

    @DeliveryHandler(printAsked, { name: 'print', concurrency: 1, priority: ({ level }) => level })
    print(booking: Booking): void {
      handled.push(messageOf('print', booking));
    }

    /** On leap days, so that no real tick falls into a test. */
    @DeliveryHandler(scheduled('0 5 29 2 *', { disabled: !isScheduleOn }), { name: 'newsletter' })
    sendNewsletter(): void {
      handled.push(messageOf('newsletter', { guest: 'all', text: 'tick' }));
    }
  }
  return Studio;
}
