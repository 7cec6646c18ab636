// The inbox has its own table and connections. Bodies can exceed a delivery's payload, and an answer must not wait for
// the application's pool. Duplicates are found by receipt, because a repeat may differ in its bytes.
import { Inject, Injectable, type OnApplicationShutdown, type OnModuleInit } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import type { DeliveriesMetrics, DeliveryCleaner } from '../../../../deliveries/src';
import { type DeliveryHandlers, type Handler, sendersOf } from '../../../../handlers/src';
import {
  type CallerTransaction,
  codeOf,
  type GuardedStatement,
  type OwnDatabase,
  QueueSeam,
} from '../../../../queue/src';
import { WebhookConfigurationError, WebhookInboxError } from '../../core/errors';
import { WebhookReceivers } from '../verify/webhook-receivers';
import { receiptRetentionMs, receiptValues } from '../verify/receipts.sql';
import type { WebhookKeyring } from '../../core/seal/keyring';
import { createHandlerDrafts, openInboxMessage, readInboxBody } from './inbox-handlers';
import { type CheckedMessage, checkMessage, type InboxMessage } from './inbox-message';
import {
  headersEncryptionContext,
  inboxCleanUp,
  bodyEncryptionContext,
  checkStorageSql,
  storeMessageSql,
  storeMessageStatement,
} from './inbox.sql';
import { SenderStates } from './sender-states';
import { InboxWriteLimiter } from './inbox-write-limiter';
import { cleanerToken, handlersToken, metricsToken, optionsToken } from '../../core/tokens';

/** The result of {@link WebhookInbox.store}. */
export interface StoredMessage {
  /** `duplicate`: it was stored before. `ignored`: no handler selects its kind, so nothing was stored. */
  readonly state: 'stored' | 'duplicate' | 'ignored';
}

/**
 * The dependencies of `WebhookInbox`.
 *
 * @internal
 */
@Injectable()
export class InboxParts {
  readonly keyring: WebhookKeyring | undefined;

  constructor(
    readonly seam: QueueSeam,
    @Inject(handlersToken) readonly handlers: DeliveryHandlers,
    @Inject(cleanerToken) readonly cleaner: DeliveryCleaner,
    @Inject(metricsToken) readonly metrics: DeliveriesMetrics,
    readonly receivers: WebhookReceivers,
    @Inject(optionsToken) options: { readonly keyring?: WebhookKeyring },
  ) {
    this.keyring = options.keyring;
  }
}

/** The timeout of each statement that stores a message. Senders wait 10 to 30 s for a response. */
const statementTimeoutMs = 5_000;
/** The size of the inbox's connection pool. */
const poolSize = 5;

/** Stores messages from other services, encrypted, together with a delivery for each handler that selects them. */
export class WebhookInbox implements OnModuleInit, OnApplicationShutdown {
  /** The handlers of each sender, cached on first use. */
  private cachedHandlers: ReadonlyMap<string, readonly Handler[]> | undefined;
  /**
   * The inbox's connection pool. It is separate, so that responses don't wait for handlers or requests that hold the
   * application's connections.
   */
  private database: OwnDatabase | undefined;
  private readonly writeLimiter = new InboxWriteLimiter(poolSize);
  /** Writes the results of each sender to `webhook_senders`. */
  private readonly states: SenderStates;
  /** The statement that stores a received message in the inbox. */
  private readonly storeStatement: GuardedStatement;

  /** @internal */
  constructor(private readonly parts: InboxParts) {
    const { seam, handlers, keyring, receivers } = parts;
    this.storeStatement = storeMessageStatement(seam.schema);
    this.states = new SenderStates(seam.schema, () => this.pool());
    receivers.log.onResult = (result) => this.states.add(result);
    handlers.readMessagesWith({
      open: (...args) => openInboxMessage(seam, keyring!, ...args),
      bodyOf: (delivery) => readInboxBody(seam, keyring!, delivery),
    });
  }

  /**
   * Registers the inbox's senders, clean-up and metric, if this process has a handler for any sender.
   *
   * @throws WebhookConfigurationError
   */
  onModuleInit(): void {
    const { seam, cleaner, metrics, receivers } = this.parts;
    if (this.handlersBySender().size === 0) return;
    for (const [sender, handlers] of this.handlersBySender()) {
      const names = handlers.map(({ name }) => name);
      receivers.inInbox.set(sender, names);
    }
    for (const batch of inboxCleanUp(seam.schema)) cleaner.add(batch);
    metrics.add(receivers.counts);
  }

  /** Writes the buffered results of senders, and closes the inbox's connections. */
  async onApplicationShutdown(): Promise<void> {
    await this.states.stop();
    await this.database?.onApplicationShutdown();
  }

  /**
   * Stores a message in a separate transaction, and resolves after the commit. The options `path` and `from` call it.
   * In your own route or consumer, await it before you respond or acknowledge.
   *
   * @throws WebhookInboxError, WebhookConfigurationError. Nest answers both with 500, so that the sender tries again
   */
  async store(message: InboxMessage): Promise<StoredMessage> {
    const source = message?.source;
    const { receivers } = this.parts;
    const { log } = receivers;
    try {
      this.parts.handlers.late.refuse('sender', source);
      const handlers = this.requireHandlers(source);
      const checked = checkMessage(message, receivers.get(source).storeLimit);
      const state = await this.write(handlers, checked);
      log.record(source, state === 'ignored' ? 'unknown_kind' : state, { kind: checked.kind });
      return { state };
    } catch (error) {
      const hasSafeMessage = error instanceof WebhookInboxError || error instanceof WebhookConfigurationError;
      const isInvalid = error instanceof WebhookInboxError && !error.isTemporary;
      log.record(source, isInvalid ? 'invalid' : 'unavailable', { cause: hasSafeMessage ? error.message : undefined });
      throw error;
    }
  }

  /**
   * Rejects unless PostgreSQL would accept a message now. It stores nothing.
   *
   * @internal
   */
  async checkStorage(): Promise<void> {
    await this.pool().transaction((run) => run(checkStorageSql(this.parts.seam.schema)), statementTimeoutMs);
  }

  /** Returns the inbox's connection pool, which is opened on first use. */
  private pool(): OwnDatabase {
    this.database ??= this.parts.seam.connect('inbox', poolSize);
    return this.database;
  }

  /** Stores the encrypted message, its receipt and its handlers' deliveries in one transaction. */
  private async write(handlers: readonly Handler[], message: CheckedMessage): Promise<StoredMessage['state']> {
    const { seam } = this.parts;
    // A sender has handlers only if there is a keyring.
    const keyring = this.parts.keyring!;
    const { source } = message;
    const id = uuidv7();
    const drafts = createHandlerDrafts(handlers, message, id).map((draft) => ({ ...draft, id: uuidv7() }));
    // No receipt is stored, so that the sender can send the message again once there is a handler.
    if (drafts.length === 0) return 'ignored';
    const work = async (tx: CallerTransaction): Promise<StoredMessage['state']> => {
      const body = keyring.sealBytes(bodyEncryptionContext(source, id), message.body);
      const json = message.headers && Buffer.from(JSON.stringify(message.headers));
      const headers = json ? keyring.sealBytes(headersEncryptionContext(source, id), json) : null;
      const values = storeMessageSql.values({
        token: tx.token,
        ...receiptValues(source, message.id, receiptRetentionMs),
        id,
        deliveryIds: drafts.map((draft) => draft.id),
        keyId: keyring.primary.id,
        body,
        headers,
      });
      const rows = await tx.query(this.storeStatement, values);
      if (rows.length === 0) return 'duplicate';
      // The deliveries come last, because enqueuing them locks their ordering keys.
      await this.parts.handlers.enqueue(tx, drafts);
      return 'stored';
    };
    try {
      return await this.writeLimiter.run(() => seam.ownTransaction(this.pool(), work, statementTimeoutMs));
    } catch (cause) {
      throw new WebhookInboxError(source, `PostgreSQL did not confirm it (${codeOf(cause)})`, true, { cause });
    }
  }

  /**
   * Returns a sender's handlers. It throws if there are none, because this process would otherwise acknowledge and drop
   * every message.
   */
  private requireHandlers(source: string): readonly Handler[] {
    const handlers = this.handlersBySender().get(source);
    if (handlers) return handlers;
    throw new WebhookConfigurationError(
      `The inbox can't store a message from ${JSON.stringify(source)}, because this process has no handler for that sender. Add a ` +
        'provider with @DeliveryHandler(received(…)), also to processes that only store.',
    );
  }

  /**
   * Returns the handlers of each sender. They are looked up on first use, because a consumer may start before this
   * module's hook has run.
   *
   * @throws WebhookConfigurationError for an unknown sender, a missing keyring, or `latestOnly` on webhooks
   */
  private handlersBySender(): ReadonlyMap<string, readonly Handler[]> {
    if (this.cachedHandlers) return this.cachedHandlers;
    const { handlers, receivers, keyring } = this.parts;
    const found = new Map<string, Handler[]>();
    for (const handler of handlers.all()) {
      for (const sender of sendersOf(handler)) {
        // This throws for an unknown sender.
        const { hasKeys } = receivers.get(sender, `received("${sender}") on ${handler.place}`);
        if (hasKeys && handler.latestOnly) throw latestOnlyError(handler, sender);
        if (!keyring) {
          throw new WebhookConfigurationError(
            `WebhooksModule: the messages for ${handler.place} are stored encrypted, and there is no keyring. Set keyring: WebhookKeyring.from(…).`,
          );
        }
        found.set(sender, [...(found.get(sender) ?? []), handler]);
      }
    }
    this.cachedHandlers = found;
    return found;
  }
}

/** Creates the error for a handler with `latestOnly` whose sender calls over HTTP, and so in no certain order. */
const latestOnlyError = ({ name, place }: Handler, sender: string): Error =>
  new WebhookConfigurationError(
    `Handler "${name}" (${place}): latestOnly cannot be combined with webhooks from "${sender}", because an older one ` +
      'can arrive last, and would replace the newer one. Use orderingKey, and compare a version. Or record your own ' +
      'event, whose handler has latestOnly and fetches the current state.',
  );
