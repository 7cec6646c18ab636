import { Injectable } from '@nestjs/common';
import { DeliveriesLogger } from '../../../options/src';
import { AttemptObserver, emailHandlersChannel, type EndedSend, type SendSubscriber } from '../../../queue/src';
import { BoundedMap } from '../../../utils/src';
import { errorInWords } from '../errors/error-cause';
import { OutageLog } from './outage-log';
import { downThresholds } from './receivers.sql';
import { takeRelayFault } from '../built-in-channels/refused-addresses';

/** How many handlers and channels are watched. Each namespace of the webhook outbox is a channel. */
const maxWatchedReceivers = 10_000;

/**
 * Logs the outages of handlers and channels, whose retries are logged below the level `warn`. It leaves out the lanes
 * of channels, because some customer's receiver is always down, and emails, whose transports log their outages.
 */
@Injectable()
export class ReceiverOutages implements SendSubscriber {
  private readonly logger = new DeliveriesLogger();
  private readonly logsBySubject = new BoundedMap<string, OutageLog>(maxWatchedReceivers);

  constructor(observer: AttemptObserver) {
    observer.subscribe(this);
  }

  add({ channel, lane, handler, deliveryId, outcome, error = '' }: EndedSend): void {
    if (outcome !== 'retried' && this.logsBySubject.size === 0) return;
    if (channel === emailHandlersChannel || (lane !== null && handler === undefined)) return;
    const subject = handler === undefined ? `Channel "${channel}"` : `Handler "${handler}"`;
    if (outcome === 'succeeded') this.logsBySubject.get(subject)?.recordSuccess();
    if (outcome === 'retried' && !takeRelayFault(deliveryId)) this.logOf(subject).recordFailure(error);
  }

  /** Returns the log of a handler or channel, and creates it at its first retry. */
  private logOf(subject: string): OutageLog {
    let log = this.logsBySubject.get(subject);
    if (!log) {
      log = new OutageLog(this.logger, {
        ...downThresholds,
        describeStart: (error) => `${subject} keeps failing: ${errorInWords(error)}. Its deliveries are retried.`,
        describeEnd: (duration) => `${subject} succeeds again, after ${duration}.`,
      });
      this.logsBySubject.set(subject, log);
    }
    return log;
  }
}
