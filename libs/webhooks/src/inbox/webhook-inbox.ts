import type { OnApplicationShutdown, OnModuleInit } from '@nestjs/common';
import type { DeliveriesMetrics, DeliveryCleaner } from 'nest-deliveries';
import { v7 as uuidv7 } from 'uuid';
import { type DeliveryHandlers, type Handler, sendersOf } from '../../../handlers/src';
import {
  type CallerTransaction,
  codeOf,
  type GuardedStatement,
  type OwnDatabase,
  type QueueSeam,
} from '../../../queue/src';
import { WebhookConfigurationError, WebhookInboxError } from '../errors';
import type { WebhookReceivers } from '../receive/webhook-receivers';
import { receiptValues } from '../receive/receipts.sql';
import type { WebhookKeyring } from '../seal/keyring';
import { draftsFor, openStored, storedBody } from './inbox-handlers';
import { type CheckedMessage, checkMessage, type InboxMessage } from './inbox-message';
import { headersPlace, inboxCleanUp, inboxPlace, storeOnce } from './inbox.sql';
import { SenderStates } from './sender-states';
import { StoreLine } from './store-line';

/** The result of {@link WebhookInbox.store}. */
export interface StoredMessage {
  /** `duplicate`: it was stored before. `ignored`: no handler selects its kind, so nothing was stored. */
  readonly state: 'stored' | 'duplicate' | 'ignored';
}

/** @internal */
export interface InboxParts {
  readonly seam: QueueSeam;
  readonly handlers: DeliveryHandlers;
  readonly cleaner: DeliveryCleaner;
  readonly metrics: DeliveriesMetrics;
  readonly receivers: WebhookReceivers;
  readonly keyring: WebhookKeyring | undefined;
}

/** Stripe's events can be sent again by hand for 30 days. In ms. */
const receiptsKeptFor = 35 * 86_400_000;
/** Of each statement, in ms. Senders wait 10 to 30 s for an answer. */
const timeout = 5_000;
const connections = 5;

/** Stores messages from other services, encrypted, together with a delivery for each handler that selects them. */
export class WebhookInbox implements OnModuleInit, OnApplicationShutdown {
  private bySender: ReadonlyMap<string, readonly Handler[]> | undefined;
  /** Its own connections, so that answers don't wait for handlers or requests that hold those of the application. */
  private database: OwnDatabase | undefined;
  private readonly line = new StoreLine(connections);
  private readonly states: SenderStates;
  private readonly storeOnce: GuardedStatement;

  /** @internal */
  constructor(private readonly parts: InboxParts) {
    const { seam, handlers, keyring, receivers } = parts;
    this.storeOnce = storeOnce(seam.schema);
    this.states = new SenderStates(seam.schema, () => this.connections());
    receivers.log.onNoted = (noted) => this.states.add(noted);
    handlers.readMessagesWith({
      open: (...given) => openStored(seam, keyring!, ...given),
      bodyOf: (delivery) => storedBody(seam, keyring!, delivery),
    });
  }

  /** @throws WebhookConfigurationError */
  onModuleInit(): void {
    const { seam, cleaner, metrics, receivers } = this.parts;
    if (this.senders().size === 0) return;
    for (const sender of this.senders().keys()) receivers.inInbox.add(sender);
    for (const batch of inboxCleanUp(seam.schema)) cleaner.add(batch);
    metrics.add(receivers.counts);
  }

  async onApplicationShutdown(): Promise<void> {
    await this.states.stop();
    await this.database?.onApplicationShutdown();
  }

  /**
   * Stores a message in a separate transaction, and resolves after the commit. The options `path` and `from` call it.
   * In a route or consumer of your own, wait for it before you answer or acknowledge.
   *
   * @throws WebhookInboxError, WebhookConfigurationError. Nest answers both with 500, so that the sender tries again
   */
  async store(message: InboxMessage): Promise<StoredMessage> {
    const source = message?.source;
    const { receivers } = this.parts;
    const { log } = receivers;
    try {
      const handlers = this.handlersOf(source);
      const { hasLimit, limit } = receivers.get(source);
      const checked = checkMessage(message, hasLimit ? limit : Infinity);
      const state = await this.write(handlers, checked);
      log.note(source, state === 'ignored' ? 'unknown_kind' : state, { kind: checked.kind });
      return { state };
    } catch (error) {
      const isOurs = error instanceof WebhookInboxError || error instanceof WebhookConfigurationError;
      const isInvalid = error instanceof WebhookInboxError && !error.isTemporary;
      log.note(source, isInvalid ? 'invalid' : 'unavailable', { cause: isOurs ? error.message : undefined });
      throw error;
    }
  }

  private connections(): OwnDatabase {
    return (this.database ??= this.parts.seam.connect('inbox', connections));
  }

  private async write(handlers: readonly Handler[], message: CheckedMessage): Promise<StoredMessage['state']> {
    const { seam, keyring } = this.parts;
    const { source } = message;
    const id = uuidv7();
    const drafts = draftsFor(handlers, message, id).map((draft) => ({ ...draft, id: uuidv7() }));
    // Without a receipt, so that the sender can send it again once there is a handler.
    if (drafts.length === 0) return 'ignored';
    const work = async (tx: CallerTransaction): Promise<StoredMessage['state']> => {
      const body = keyring!.sealBytes(inboxPlace(source, id), message.body);
      const json = message.headers && Buffer.from(JSON.stringify(message.headers));
      const headers = json ? keyring!.sealBytes(headersPlace(source, id), json) : null;
      const ids = drafts.map((draft) => draft.id);
      const receipt = receiptValues(source, message.id, receiptsKeptFor);
      const rows = await tx.query(this.storeOnce, [tx.token, ...receipt, id, ids, keyring!.primary.id, body, headers]);
      if (rows.length === 0) return 'duplicate';
      // Last, since it locks the ordering keys.
      await this.parts.handlers.enqueue(tx, drafts);
      return 'stored';
    };
    try {
      return await this.line.take(() => seam.ownTransaction(this.connections(), work, timeout));
    } catch (cause) {
      throw new WebhookInboxError(source, `PostgreSQL did not confirm it (${codeOf(cause)})`, true, { cause });
    }
  }

  /** A process without the sender's handlers would acknowledge and drop every message. */
  private handlersOf(source: string): readonly Handler[] {
    const handlers = this.senders().get(source);
    if (handlers) return handlers;
    throw new WebhookConfigurationError(
      `The inbox can't store a message from ${JSON.stringify(source)}, because this process has no handler for that sender. Add a ` +
        'provider with @DeliveryHandler(received(…)), also to processes that only store.',
    );
  }

  /**
   * Found on first use, since a consumer may start before this module's hook has run.
   *
   * @throws WebhookConfigurationError
   */
  private senders(): ReadonlyMap<string, readonly Handler[]> {
    if (this.bySender) return this.bySender;
    const { handlers, receivers, keyring } = this.parts;
    const found = new Map<string, Handler[]>();
    for (const [handler, sender] of handlers
      .all()
      .flatMap((each) => sendersOf(each).map((name) => [each, name] as const))) {
      receivers.get(sender, `received("${sender}") on ${handler.place}`);
      if (!keyring) {
        throw new WebhookConfigurationError(
          `WebhooksModule: the messages for ${handler.place} are stored encrypted, and there is no keyring. Set keyring: WebhookKeyring.from(…).`,
        );
      }
      found.set(sender, [...(found.get(sender) ?? []), handler]);
    }
    return (this.bySender = found);
  }
}
