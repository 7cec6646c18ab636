import { createHmac } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { day, inWords, second } from '../time';
import { type Attempt, Copy } from './copy';
import { must, mustEqual } from './difference';
import type { Endpoint } from './endpoint';

/** How long messages are kept, and their failed deliveries. */
export const keep = 30 * day;

/** A message is dated by the process's estimate of the database's clock, which may be off by this much. */
export const dateError = 6 * second;

export interface Content {
  readonly type: string;
  /** As receivers must get it. */
  readonly data: unknown;
  readonly key?: string;
  readonly subject?: string;
  readonly isTest?: boolean;
}

export interface Message extends Content {
  readonly name: string;
  readonly id: string;
  readonly publishedAt: number;
  readonly copies: Copy[];
  /** Whether clean-up `may` or `must` have deleted it. */
  deleted?: 'may' | 'must';
  /** Of its first request. */
  body?: string;
}

interface Request {
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

/** What the guide says about a tenant: which endpoints get a message, what a request contains, and what is kept. */
export class Customer {
  /** Removed ones too. */
  readonly allEndpoints: Endpoint[] = [];
  readonly messages: Message[] = [];
  forgotten = false;
  readonly history: string[] = [];
  difference: string | undefined;

  constructor(readonly name: string) {}

  get endpoints(): Endpoint[] {
    return this.allEndpoints.filter(({ removed }) => !removed);
  }

  /** Disabled endpoints too: their messages can be sent again later. */
  subscribers(type: string): Endpoint[] {
    return this.endpoints.filter((endpoint) => endpoint.subscribesTo(type));
  }

  add(id: string, content: Content, endpoints: readonly Endpoint[], now: number): Message {
    const name = `${content.isTest ? 'test' : 'message'} ${this.messages.length + 1}`;
    const message: Message = { ...content, name, id, publishedAt: now, copies: [] };
    for (const endpoint of endpoints) {
      const copy = new Copy(message, endpoint, now);
      message.copies.push(copy);
      endpoint.copies.push(copy);
    }
    this.messages.push(message);
    return message;
  }

  copyOf(messageId: string, endpointId: string): Copy {
    const message = this.messages.find(({ id }) => id === messageId);
    const copy = message?.copies.find(({ endpoint }) => endpoint.id === endpointId);
    must(copy, `${message?.name ?? 'A message that was never committed'} was sent to an endpoint that it is not for.`);
    return copy;
  }

  received({ url, headers, body }: Request, now: number): Attempt {
    const endpoint = this.allEndpoints.find(({ settings }) => settings.url === url);
    must(endpoint, 'A request arrived at a URL that the customer has replaced.');
    const copy = this.copyOf(String(headers['webhook-id']), endpoint.id);
    const { id, type, data, isTest, publishedAt } = copy.message;
    const { timestamp, ...envelope } = JSON.parse(body);
    must(Math.abs(Date.parse(timestamp) - publishedAt) <= dateError, `The body of ${copy.name} is dated ${timestamp}.`);
    mustEqual(`The body of ${copy.name}`, envelope, { type, data, ...(isTest && { test: true }) });
    must(body === (copy.message.body ??= body), `The body of ${copy.name} has changed since the first request.`);
    mustEqual(`The custom header of ${copy.name}`, headers['x-api-key'], endpoint.settings.apiKey);
    const mark = copy.isExpectedInOrder && !copy.inOrder ? 'true' : undefined;
    mustEqual(`The webhook-out-of-order of ${copy.name}`, headers['webhook-out-of-order'], mark);
    const seconds = Math.floor(now / second);
    mustEqual(`The webhook-timestamp of ${copy.name}`, headers['webhook-timestamp'], String(seconds));
    const signatures = endpoint.validSecrets(now).map((secret) => {
      const key = Buffer.from(secret.slice('whsec_'.length), 'base64');
      return `v1,${createHmac('sha256', key).update(`${id}.${seconds}.${body}`).digest('base64')}`;
    });
    const found = String(headers['webhook-signature']).split(' ');
    mustEqual(`The signatures of ${copy.name}`, found.toSorted(), signatures.toSorted());
    return copy.requested(now);
  }

  copies(): Copy[] {
    return this.messages.flatMap(({ copies }) => copies);
  }

  checkNothingIsLate(now: number): void {
    const late = this.copies().find(({ deadline }) => deadline <= now);
    must(
      !late,
      `${late?.name} has not been sent; the schedule had it ${inWords((late?.latest ?? now) - now)} from now.`,
    );
  }

  cleanedUp(now: number): void {
    for (const copy of this.copies()) if (copy.isMissed && copy.endedAt <= now - keep) copy.leaveOrder(now);
    for (const message of this.messages.filter(({ publishedAt }) => publishedAt < now - keep + dateError)) {
      // The queue keeps an accepted delivery for seven days and any other for thirty, and the message with it.
      const isOver = ({ state, endedAt }: Copy): boolean => endedAt < now - (state === 'accepted' ? 7 * day : keep);
      message.deleted = message.publishedAt < now - keep - dateError && message.copies.every(isOver) ? 'must' : 'may';
    }
  }

  forget(): void {
    this.forgotten = true;
    for (const endpoint of this.allEndpoints) endpoint.removed = true;
    this.messages.length = 0;
  }
}
