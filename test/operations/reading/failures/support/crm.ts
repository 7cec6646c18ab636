import { Injectable } from '@nestjs/common';
import {
  type Delivery,
  DeliveryChannel,
  deliveryEvent,
  type DeliveryEvent,
  DeliveryHandler,
  type Handling,
  type Outcome,
} from 'nest-deliveries';
import { EmailHandler } from 'nest-deliveries/email';
import { received } from 'nest-deliveries/webhooks';
import { DataSource } from 'typeorm';

export class CrmError extends Error {}

export const synced = deliveryEvent<{ bug: string }>('synced');
export const booked = deliveryEvent<{ bug: string }>('booked');
export const mailed = deliveryEvent<{ bug: string }>('mailed');
export const posted = deliveryEvent<{ bug: string }>('posted');

function parse(text: string): unknown {
  return JSON.parse(text); // json
}

/** Tests find the line of a bug by its comment. */
export class CrmClient {
  isRepaired = false;

  async call(bug: string, attempt = 1): Promise<void> {
    await Promise.resolve();
    if (this.isRepaired) return;
    if (bug === 'string') throw 'The CRM is closed';
    if (bug === 'object') throw { status: 503, message: 'The CRM is busy' };
    if (bug === 'null') throw null;
    if (bug === 'proxy') throw new Proxy({}, { get: () => JSON.parse('{'), getPrototypeOf: () => JSON.parse('{') });
    if (bug === 'json') parse('<html>');
    if (bug === 'library') void new DataSource({ type: 'unknown' as 'postgres' }); // library
    if (bug === 'wrapped') await this.call('json').catch((cause) => Promise.reject(new CrmError('No sync', { cause })));
    if (bug === 'several') await Promise.any([this.call('json')]);
    if (bug === 'huge') throw new Error(`\0\ud800${'😀'.repeat(100_000)}`);
    if (bug === 'counted') throw new Error(`Attempt ${attempt}`);
    if (bug.startsWith('say ')) throw new CrmError(bug.slice(4)); // say
    throw new Error('The CRM answered 503'); // 503
  }
}

export const crm = new CrmClient();

@Injectable()
export class CrmHandlers {
  @DeliveryHandler(synced, { name: 'crm' })
  async sync({ bug }: { bug: string }, { attempt }: Handling): Promise<void> {
    await crm.call(bug, attempt);
  }

  @DeliveryHandler(booked, { name: 'ledger', transactional: true })
  async book({ bug }: { bug: string }, { tx }: Handling<any>): Promise<void> {
    if (bug === 'sql') await tx.query('SELECT FROM missing'); // sql
    await crm.call(bug);
  }

  @DeliveryHandler(received('stripe'), { name: 'payments' })
  async pay(body: any): Promise<void> {
    await crm.call(body.bug ?? '503');
  }

  @DeliveryHandler(received('orders'), { name: 'history' })
  remember(): void {}
}

@Injectable()
export class CrmEmails {
  @EmailHandler(mailed, { name: 'welcome' })
  async welcome({ bug }: { bug: string }): Promise<{ to: string }> {
    if (bug !== 'address') await crm.call(bug);
    return { to: 'no address' };
  }
}

@DeliveryChannel({ name: 'post', maxAge: '1d' })
export class PostChannel {
  deliveries({ type, payload }: DeliveryEvent) {
    return type === 'posted' ? [{ destination: 'office', recipient: { accountId: 7 }, payload }] : [];
  }

  async send({ payload }: Delivery<{ bug: string }>): Promise<Outcome> {
    await crm.call(payload.bug);
    return { type: 'succeeded' };
  }

  onFailed(): void {}
}
