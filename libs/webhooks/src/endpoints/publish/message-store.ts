// A message is stored once, and its deliveries refer to it. A sealed copy in each delivery would take twice the space
// with three endpoints, in the half-empty pages of the busiest table.
//
// The function `webhook_publish` writes messages and deliveries in one statement, so no COMMIT can fall between them.
// Only the process can decrypt bodies, so if a key is taken, the function writes nothing and returns its message. The
// process compares, and calls again without the duplicates. One message goes through `webhook_publish_one`, which is
// cheaper, and leaves taken keys and ordered endpoints to `webhook_publish`.
//
// The first delivery of a message has the message's id, so that operators find it by the `webhook-id` that a customer
// quotes.
import {
  type CallerTransaction,
  callIn,
  callWithStory,
  currentCause,
  currentTraceparent,
  type FunctionCall,
  guardedCall,
  orderValues,
  GuardedFunction,
  type GuardedStatement,
  type QueueSeam,
  storyCall,
  type Transaction,
  webhooksChannel,
} from '../../../../queue/src';
import { entriesFor } from '../catalog/entries';
import { WebhookKeyError, WebhookStateError } from '../../core/errors';
import type { WebhookKeyring } from '../../core/seal/keyring';
import { messageIdOf } from '../../core/sign/values';
import { tryOpenBody, sealBody } from '../message/body';
import type { CheckedMessage } from './check-message';
import type { DatabaseClock } from './database-clock';
import { markAsRawBody } from '../message/envelope';

/** What `publish` returns. */
export interface Published {
  /** The message's id. `undefined` if no endpoint of the tenant subscribes to the type; then nothing is stored. */
  readonly id: string | undefined;
  /** Whether the key was used before. Nothing was sent then. */
  readonly duplicate: boolean;
}

/** One call of `webhook_publish`, which its migration describes. */
interface PublishCall extends FunctionCall {
  /** The messages of the call, by their new ids. */
  readonly messages: ReadonlyMap<string, CheckedMessage>;
  /** The id of the event that lists the deliveries. */
  readonly event: string;
  /** When the call was prepared, by `performance.now()`. */
  readonly askedAt: number;
}

/** The JSON that `webhook_publish` returns. */
interface PublishAnswer {
  /** The database's time, in ms since 1970. */
  readonly now: number;
  /** The ids of the messages that were stored. It is missing if the call must be repeated. */
  readonly stored?: readonly string[];
  readonly deliveries?: number;
  /** How many of the deliveries have an ordering key. */
  readonly ordered?: number;
  readonly taken?: readonly TakenKey[];
}

/** A new message whose idempotency key a stored message already has. */
interface TakenKey {
  /** The id of the new message. */
  readonly id: string;
  /** Id, type and sealed body of the message that has its key. A much longer body is left out. */
  readonly holder: string;
  readonly type: string;
  readonly body: string | null;
}

/** The statements that publish a list of messages, and a single one at a lower cost. */
interface PublishStatements {
  readonly list: GuardedFunction;
  readonly one: GuardedStatement;
}

/**
 * How often one `publish` calls `webhook_publish` at most. A call is repeated if the clock was off, without its
 * duplicates, and if a key became free. Only races cause more than three calls.
 */
const maxPublishCalls = 20;

/** The arguments of `webhook_publish_one` after the call's token and the module's home. */
const publishOneParameters = [
  'at',
  'event',
  'traceparent',
  'id',
  'tenant',
  'type',
  'entries',
  'key',
  'subject',
  'body',
] as const;

/** Stores messages with their deliveries. Only one statement writes, so a COMMIT can't fall between the two. */
export class MessageStore {
  /** The statements for publishing outside a handler. */
  private readonly plainStatements: PublishStatements;
  /** The statements for publishing from a handler. They also store its delivery as the cause. */
  private readonly statementsWithCause: PublishStatements;
  /** A cache of the subscription entries that match each event type, as PostgreSQL array literals. */
  private readonly entriesByType = new Map<string, string>();

  constructor(
    private readonly seam: QueueSeam,
    private readonly keyring: WebhookKeyring,
    private readonly clock: DatabaseClock,
  ) {
    const { schema } = seam;
    this.plainStatements = {
      list: new GuardedFunction(schema, 'webhook_publish'),
      one: guardedCall(schema, 'webhook_publish_one', ['home', ...publishOneParameters]),
    };
    this.statementsWithCause = {
      list: new GuardedFunction(schema, 'webhook_publish_caused'),
      one: callWithStory(schema, 'webhook_publish_one', ['home', ...publishOneParameters], 'record_story'),
    };
  }

  /**
   * Stores validated messages and their deliveries in the caller's transaction.
   *
   * @param toResult turns the results into the return value. A `then` would lose the handling of a forgotten `await`
   * @throws WebhookKeyError, TransactionRequiredError
   */
  store<T>(tx: Transaction, messages: readonly CheckedMessage[], toResult: (results: Published[]) => T): Promise<T> {
    const first = this.preparePublishCall(messages.length === 1 ? messages : [...new Set(messages)], true);
    return this.seam.callInTransaction(tx, first, async (answer, joined) => {
      const results = await this.collectResults(joined, first, answer);
      return toResult(
        messages.map((message) => {
          const result = results.get(message)!;
          // If the list repeats this message, the next occurrence is a duplicate.
          results.set(message, { id: result.id, duplicate: result.id !== undefined });
          return result;
        }),
      );
    });
  }

  /** Reads the answer of `webhook_publish`, and repeats the call until every message has a result. */
  private async collectResults(
    tx: CallerTransaction,
    call: PublishCall,
    text: string,
  ): Promise<Map<CheckedMessage, Published>> {
    const results = new Map<CheckedMessage, Published>();
    for (let calls = 1; ; calls += 1) {
      const { now, stored, deliveries = 0, ordered = 0, taken } = JSON.parse(text) as PublishAnswer;
      this.clock.correct(now, call.askedAt);
      if (deliveries > ordered) {
        this.seam.wakeAfterCommit(tx, webhooksChannel, deliveries - ordered, 'lane', call.event);
      }
      if (ordered > 0) this.seam.wakeAfterCommit(tx, webhooksChannel, ordered, 'ordered', call.event);
      if (stored) {
        for (const message of call.messages.values()) results.set(message, { id: undefined, duplicate: false });
        for (const id of stored) results.set(call.messages.get(id)!, { id: messageIdOf(id), duplicate: false });
      }
      for (const key of taken ?? []) {
        const message = call.messages.get(key.id)!;
        if (!this.isDuplicate(message, key)) throw new WebhookKeyError(messageIdOf(key.holder));
        results.set(message, { id: messageIdOf(key.holder), duplicate: true });
      }
      const unresolved = [...call.messages.values()].filter((message) => !results.has(message));
      if (unresolved.length === 0) return results;
      if (calls === maxPublishCalls) {
        throw new WebhookStateError('Other transactions keep changing the messages with these keys. Try again.');
      }
      // The clock has just been set. A slow statement of the caller in between must not look like a wrong one.
      call = this.preparePublishCall(unresolved, false);
      text = await callIn(tx, call);
    }
  }

  /**
   * Gives the messages new ids, encrypts their bodies, and builds the call that stores them.
   *
   * @param checksClock whether the database refuses the call if the estimated time is off
   */
  private preparePublishCall(given: readonly CheckedMessage[], checksClock: boolean): PublishCall {
    const askedAt = performance.now();
    const time = this.clock.now();
    const messages = new Map<string, CheckedMessage>();
    const rows = given.map((message) => {
      const { tenant, key, subject, content } = message;
      const id = content.mimicsEnvelope ? markAsRawBody(this.clock.newId()) : this.clock.newId();
      messages.set(id, message);
      const body = sealBody(this.keyring, tenant, id, content.bodyAt(time)).toString('base64');
      return { id, tenant, type: content.type, key, subject, body };
    });
    const at = checksClock ? time : null;
    const event = this.clock.newId();
    const traceparent = currentTraceparent();
    const cause = currentCause();
    const { list, one } = cause ? this.statementsWithCause : this.plainStatements;
    const argument = (): string => JSON.stringify({ at, event, traceparent, cause, messages: rows });
    const onlyRow = rows.length === 1 ? rows[0] : undefined;
    if (!onlyRow) return { kind: 'function', function: list, argument, messages, event, askedAt };
    const { id, tenant, type, key = null, subject = null, body } = onlyRow;
    const values = orderValues(publishOneParameters, {
      at: at?.toString() ?? null,
      event,
      traceparent,
      id,
      tenant,
      type,
      entries: this.subscriptionEntriesLiteral(type),
      key,
      subject,
      body,
    });
    if (cause) values.push(...storyCall([{ id: event }], [], cause)!.values);
    return {
      kind: 'function',
      function: list,
      argument,
      shortcut: { statement: one, values },
      messages,
      event,
      askedAt,
    };
  }

  /** Returns the subscription entries that match an event type, as a PostgreSQL array literal. */
  private subscriptionEntriesLiteral(type: string): string {
    let literal = this.entriesByType.get(type);
    if (literal === undefined) {
      // The characters of types need no escaping.
      literal = `{"${entriesFor(type).join('","')}"}`;
      this.entriesByType.set(type, literal);
    }
    return literal;
  }

  /** Whether a new message has the same type and content as the stored message that has its key. */
  private isDuplicate({ tenant, content }: CheckedMessage, { holder, type, body }: TakenKey): boolean {
    if (type !== content.type || body === null) return false;
    const stored = tryOpenBody(this.keyring, tenant, holder, Buffer.from(body, 'base64'));
    // If its storage key is gone, the idempotency key alone decides.
    return stored === undefined || content.isSameAs(stored);
  }
}
