import {
  type CallerTransaction,
  callIn,
  callWithStory,
  currentCause,
  currentTraceparent,
  type FunctionCall,
  guardedCall,
  GuardedFunction,
  type GuardedStatement,
  type QueueSeam,
  storyCall,
  type Transaction,
} from '../../../queue/src';
import { entriesFor } from '../catalog/entries';
import { WebhookKeyError, WebhookStateError } from '../errors';
import type { WebhookKeyring } from '../seal/keyring';
import { messageIdOf } from '../sign/values';
import { openedBody, sealBody } from './body';
import type { CheckedMessage } from './check-message';
import type { DatabaseClock } from './database-clock';
import { markAsOwnBody } from './envelope';

/** What `publish` returns. */
export interface Published {
  /** `undefined` if no endpoint of the tenant subscribes to the type; then nothing is stored. */
  readonly id: string | undefined;
  /** Whether the key was used before. Nothing was sent then. */
  readonly duplicate: boolean;
}

/** One call of `webhook_publish`, which its migration describes. */
interface Call extends FunctionCall {
  /** By their new ids. */
  readonly messages: ReadonlyMap<string, CheckedMessage>;
  /** The id of the event that lists the deliveries. */
  readonly event: string;
  /** By `performance.now()`. */
  readonly askedAt: number;
}

interface Answer {
  /** In ms since 1970. */
  readonly now: number;
  readonly stored?: readonly string[];
  readonly deliveries?: number;
  /** How many of the deliveries have an ordering key. */
  readonly ordered?: number;
  readonly taken?: readonly TakenKey[];
}

interface TakenKey {
  /** The new message. */
  readonly id: string;
  /** Id, type and sealed body of the message that has its key. A much longer body is left out. */
  readonly holder: string;
  readonly type: string;
  readonly body: string | null;
}

interface Statements {
  readonly list: GuardedFunction;
  readonly one: GuardedStatement;
}

/**
 * A call is repeated if the clock was off, without its duplicates, and if a key became free. Only races cause more than
 * three.
 */
const mostCalls = 20;

/** Stores messages with their deliveries. Only one statement writes, so a COMMIT can't fall between the two. */
export class MessageStore {
  private readonly plain: Statements;
  /** For calls from a handler. They also store its delivery as the cause. */
  private readonly caused: Statements;
  /** The subscriptions that match a type of the catalogue, as an array of PostgreSQL. */
  private readonly entries = new Map<string, string>();

  constructor(
    private readonly seam: QueueSeam,
    private readonly keyring: WebhookKeyring,
    private readonly clock: DatabaseClock,
  ) {
    const { schema } = seam;
    this.plain = {
      list: new GuardedFunction(schema, 'webhook_publish'),
      one: guardedCall(schema, 'webhook_publish_one', 12),
    };
    this.caused = {
      list: new GuardedFunction(schema, 'webhook_publish_caused'),
      one: callWithStory(schema, 'webhook_publish_one', 12, 'record_story'),
    };
  }

  /**
   * @param shape turns the results into that of the call. A `then` would lose the handling of a forgotten `await`
   * @throws WebhookKeyError, TransactionRequiredError
   */
  store<T>(tx: Transaction, messages: readonly CheckedMessage[], shape: (results: Published[]) => T): Promise<T> {
    const first = this.callOf(messages.length === 1 ? messages : [...new Set(messages)], true);
    return this.seam.callInTransaction(tx, first, async (answer, joined) => {
      const results = await this.finish(joined, first, answer);
      return shape(
        messages.map((message) => {
          const result = results.get(message)!;
          // For a repetition in the same list.
          results.set(message, { id: result.id, duplicate: result.id !== undefined });
          return result;
        }),
      );
    });
  }

  private async finish(tx: CallerTransaction, call: Call, text: string): Promise<Map<CheckedMessage, Published>> {
    const results = new Map<CheckedMessage, Published>();
    for (let calls = 1; ; calls += 1) {
      const { now, stored, deliveries = 0, ordered = 0, taken } = JSON.parse(text) as Answer;
      this.clock.correct(now, call.askedAt);
      if (deliveries > ordered) this.seam.wakeAfterCommit(tx, 'webhooks', deliveries - ordered, 'lane', call.event);
      if (ordered > 0) this.seam.wakeAfterCommit(tx, 'webhooks', ordered, 'ordered', call.event);
      if (stored) {
        for (const message of call.messages.values()) results.set(message, { id: undefined, duplicate: false });
        for (const id of stored) results.set(call.messages.get(id)!, { id: messageIdOf(id), duplicate: false });
      }
      for (const key of taken ?? []) {
        const message = call.messages.get(key.id)!;
        if (!this.isDuplicate(message, key)) throw new WebhookKeyError(messageIdOf(key.holder));
        results.set(message, { id: messageIdOf(key.holder), duplicate: true });
      }
      const open = [...call.messages.values()].filter((message) => !results.has(message));
      if (open.length === 0) return results;
      if (calls === mostCalls) {
        throw new WebhookStateError('Other transactions keep changing the messages with these keys. Try again.');
      }
      // The clock has just been set. A slow statement of the caller in between must not look like a wrong one.
      call = this.callOf(open, false);
      text = await callIn(tx, call);
    }
  }

  private callOf(given: readonly CheckedMessage[], checksClock: boolean): Call {
    const askedAt = performance.now();
    const time = this.clock.now();
    const messages = new Map<string, CheckedMessage>();
    const rows = given.map((message) => {
      const { tenant, key, subject, content } = message;
      const id = content.mimicsEnvelope ? markAsOwnBody(this.clock.newId()) : this.clock.newId();
      messages.set(id, message);
      const body = sealBody(this.keyring, tenant, id, content.bodyAt(time)).toString('base64');
      return { id, tenant, type: content.type, key, subject, body };
    });
    const [at, event, traceparent] = [checksClock ? time : null, this.clock.newId(), currentTraceparent()];
    const cause = currentCause();
    const { list, one } = cause ? this.caused : this.plain;
    const argument = (): string => JSON.stringify({ at, event, traceparent, cause, messages: rows });
    if (rows.length !== 1) return { of: list, argument, messages, event, askedAt };
    const { id, tenant, type, key = null, subject = null, body } = rows[0]!;
    const entries = this.entriesOf(type);
    const values = [at?.toString() ?? null, event, traceparent, id, tenant, type, entries, key, subject, body];
    if (cause) values.push(...storyCall([{ id: event }], [], cause)!.values);
    return { of: list, argument, shortcut: { statement: one, values }, messages, event, askedAt };
  }

  private entriesOf(type: string): string {
    // The characters of types need no escaping.
    if (!this.entries.has(type)) this.entries.set(type, `{"${entriesFor(type).join('","')}"}`);
    return this.entries.get(type)!;
  }

  private isDuplicate({ tenant, content }: CheckedMessage, { holder, type, body }: TakenKey): boolean {
    if (type !== content.type || body === null) return false;
    const stored = openedBody(this.keyring, tenant, holder, Buffer.from(body, 'base64'));
    // If its storage key is gone, the idempotency key alone decides.
    return stored === undefined || content.isSameAs(stored);
  }
}
