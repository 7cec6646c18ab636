// Calls of a customer start from `webhooks.of(tenant)`, whose methods take no tenant. So no caller can forget the
// condition. Each statement reads the tenant's endpoint first: if it joined attempts and then filtered by tenant, the
// response time would reveal whether an id exists.
import { NIL } from 'uuid';
import type { Duration } from '../../../../deliveries/src';
import { matchChoice, parseUuid } from '../../../../options/src';
import { testType } from '../catalog/read-catalog';
import { checkNewId } from '../endpoint/check-endpoint';
import type { ChangeOrigin } from '../endpoint/endpoint-events';
import type { StoredEndpoint } from '../endpoint/endpoint-store';
import type {
  CreatedEndpoint,
  EndpointChanges,
  EndpointSummary,
  NewEndpoint,
  Repeatable,
  WebhookEndpoint,
} from '../endpoint/endpoint-views';
import type { ShownSecrets } from '../endpoint/secrets';
import { WebhookInputError, WebhookStateError } from '../../core/errors';
import { attemptStatistics, type EndpointStatistics, type StatisticsPeriod } from '../log/attempt-statistics';
import { messagesAsCsv, messagesPerChunk } from '../log/message-csv';
import { parseSearch } from '../log/message-search';
import {
  type EndpointAttempt,
  type FailedCount,
  type MessageDetail,
  type MessageFilter,
  messagesPerPage,
  type MessageSummary,
  type ResendProgress,
  type TimeSpan,
  type WebhookPage,
} from '../message/message-views';
import { read } from '../../core/read';
import { messageIdOf, uuidOf } from '../../core/sign/values';
import { createEndpoint, rotateSecret, updateEndpoint } from './endpoint-changes';
import { PortalCalls } from './portal-calls';
import { recoverEndpoint } from './recover-endpoint';
import type { Recovery, RecoveryOptions } from './recoveries';
import { idempotentCallDigest } from './repeats';
import { type TenantParts, TenantScope } from './tenant-scope';

const endpointsPerPage = 100;

/**
 * The endpoints and messages of one tenant. Ids of other tenants don't exist here: they throw `WebhookNotFoundError`,
 * like ids that never existed.
 */
export class TenantWebhooks {
  /** Runs this tenant's calls, under its rate limits where those apply. */
  private readonly scope: TenantScope;

  constructor(
    private readonly parts: TenantParts,
    readonly tenant: string,
    limited: boolean,
    origin: ChangeOrigin = { via: 'code', actor: null },
  ) {
    this.scope = new TenantScope(parts, tenant, limited, origin);
  }

  /** @internal */
  get forPortal(): PortalCalls {
    return new PortalCalls(this.scope);
  }

  /**
   * Lists the endpoints with their attempts of the last 24 hours, sorted by id. Generated ids sort oldest first. If you
   * passed your own ids to {@link create}, sort by `createdAt` instead.
   *
   * @param after the `next` of the previous page
   */
  async endpoints(after: string = NIL): Promise<WebhookPage<EndpointSummary>> {
    return this.scope.runExclusive(async () => {
      const start = after === NIL ? NIL : checkNewId(after);
      const rows = await this.parts.store.list(this.tenant, start, endpointsPerPage + 1);
      const items = await this.parts.summaries.summarize(this.tenant, rows.slice(0, endpointsPerPage));
      return { items, next: rows.length > endpointsPerPage ? items.at(-1)?.id : undefined };
    });
  }

  /**
   * Returns an endpoint with its condition and its attempts of the last 24 hours.
   *
   * @throws WebhookNotFoundError
   */
  async endpoint(id: string): Promise<EndpointSummary> {
    return this.scope.withEndpoint(id, async (found) => {
      const [summary] = await this.parts.summaries.summarize(this.tenant, [found]);
      return summary!;
    });
  }

  /**
   * An endpoint's success rate and latency over time. The default `period` is `'24h'`.
   *
   * @throws WebhookNotFoundError, WebhookInputError
   */
  async statistics(
    id: string,
    { period }: { readonly period?: StatisticsPeriod | undefined } = {},
  ): Promise<EndpointStatistics> {
    return this.scope.withEndpoint(id, ({ row }) => attemptStatistics(this.parts.tables, row.id, period));
  }

  /**
   * Registers an endpoint.
   *
   * @throws WebhookInputError; WebhookStateError when the tenant has reached `endpoints.maxPerTenant`
   */
  async create(given: NewEndpoint): Promise<CreatedEndpoint> {
    return createEndpoint(this.scope, given);
  }

  /**
   * Changes the given settings. After a change of the URL or the headers, waiting messages are sent at once.
   * Unsubscribing from a type stops a running recovery, and ends `failingSince` if only the dropped types have failed.
   * After subscribing to it again, the messages that were left out count as failed.
   *
   * @throws WebhookNotFoundError, WebhookInputError
   */
  async update(id: string, changes: EndpointChanges): Promise<WebhookEndpoint> {
    return updateEndpoint(this.scope, id, changes);
  }

  /**
   * Enables an endpoint, and sends its waiting messages at once. Those that failed while it was disabled aren't sent;
   * see {@link recover}.
   *
   * @throws WebhookNotFoundError
   */
  async enable(id: string): Promise<void> {
    await this.scope.takePermit('changes');
    await this.scope.runExclusive(() => this.parts.store.setStatus(this.tenant, id, 'enabled', this.scope.origin));
  }

  /**
   * Disables an endpoint. Messages that become due while it is disabled fail.
   *
   * @throws WebhookNotFoundError
   */
  async disable(id: string): Promise<void> {
    await this.scope.takePermit('changes');
    await this.scope.runExclusive(() => this.parts.store.setStatus(this.tenant, id, 'disabled', this.scope.origin));
  }

  /**
   * Deletes an endpoint. Its waiting messages fail.
   *
   * @throws WebhookNotFoundError
   */
  async remove(id: string): Promise<void> {
    await this.scope.takePermit('changes');
    await this.scope.runExclusive(() => this.parts.store.remove(this.tenant, id, this.scope.origin));
  }

  /**
   * Creates a new secret. Earlier secrets stay valid until the overlap ends, at the latest. Until then, Standard
   * Webhooks requests carry a signature for each secret; `rullst-v1` requests carry only one, made with the oldest
   * secret. The `headers` of a format get the oldest secret too. For those two, a further rotation doesn't prolong an
   * overlap, unless that is in its last quarter. The endpoint's `oldSecretsExpireAt` says when the new secret begins to
   * sign.
   *
   * - `secret`: the new secret, in the same form as for {@link create}. Default: generated
   * - `overlap`: at most 30 days. Default: one day. Use 0 for a leaked secret
   * - `replaces`: the endpoint's `secretId`. If it has changed, the call throws, so a repeated request rotates once. With
   *   an `overlap` of 0, the call rotates as long as that secret still signs
   * - `idempotencyKey`: a repeat within ten minutes returns the same secrets, also with `replaces`
   *
   * @returns the new secrets, which can't be read again
   * @throws WebhookNotFoundError, WebhookInputError, WebhookStateError
   */
  async rotateSecret(
    id: string,
    {
      overlap = '1d',
      replaces,
      ...options
    }: { readonly overlap?: Duration; readonly replaces?: string; readonly secret?: string } & Repeatable = {},
  ): Promise<ShownSecrets> {
    return rotateSecret(this.scope, id, overlap, replaces, options);
  }

  /**
   * Ends the overlap of rotations now: only the current secret signs.
   *
   * @throws WebhookNotFoundError
   */
  async revokeOldSecrets(id: string): Promise<void> {
    await this.scope.takePermit('changes');
    await this.scope.updateEndpoint(id, (row, content) => ({
      ...row,
      content: { ...content, secrets: content.secrets.slice(0, 1) },
    }));
  }

  /**
   * Sends a signed message with the example of an event type and `"test": true`, once. A failure changes nothing. If
   * the endpoint accepts it, its waiting messages are sent at once.
   *
   * @param type default: `webhook.test`, which is not in the catalogue
   * @throws WebhookNotFoundError, WebhookInputError; WebhookStateError for a disabled endpoint
   */
  async sendTest(id: string, type: string = testType, options?: Repeatable): Promise<{ readonly messageId: string }> {
    type = read.choice(type, 'type', [...this.parts.rules.eventTypes, testType]);
    const entry = this.parts.catalog.find((candidate) => candidate.type === type);
    const { row } = await this.scope.checkAndTakePermit('tests', () => this.scope.requireEnabled(id));
    const data = entry ? entry.example : { test: true };
    let messageId: string | undefined;
    const call = idempotentCallDigest(options, this.tenant, 'test', row.id, type);
    const claimedUuid = await this.parts.repeats.runOnce(this.tenant, call, async (uuid) => {
      const sentId = await this.parts.publisher.sendTo(row.id, this.tenant, { type, data, test: true }, uuid);
      messageId = sentId;
      await this.scope.runExclusive(() => this.parts.resender.sendFirst(sentId));
    });
    return { messageId: messageId ?? messageIdOf(claimedUuid!) };
  }

  /**
   * Lists the attempts of an endpoint, newest first. Retries of messages that are over 1,000 attempts old come later.
   *
   * @param filter.before the `next` of the previous page. With `failed`, a page may be empty and still have a `next`
   * @throws WebhookNotFoundError, WebhookInputError
   */
  async attempts(
    endpointId: string,
    filter: { readonly failed?: boolean; readonly before?: string } = {},
  ): Promise<WebhookPage<EndpointAttempt>> {
    return this.scope.withEndpoint(endpointId, ({ row }) => this.parts.attempts.page(this.tenant, row.id, filter));
  }

  /**
   * Lists messages, newest first. With `state`, `endpoint` or several filters, each page looks through a limited number
   * of messages: it may be empty and still have a `next`.
   *
   * @throws WebhookNotFoundError for an unknown endpoint; WebhookInputError
   */
  async messages(filter: MessageFilter = {}): Promise<WebhookPage<MessageSummary>> {
    return this.readMessagePage(filter, messagesPerPage);
  }

  /**
   * Exports all messages that match, newest first, as CSV with a line for each endpoint. No cell can become a formula
   * in a spreadsheet.
   *
   * @returns parts of the file, which are read as you take them
   * @throws WebhookNotFoundError for an unknown endpoint; WebhookInputError
   */
  async exportMessages(filter: MessageFilter = {}): Promise<AsyncIterable<string>> {
    const first = await this.readMessagePage(filter, messagesPerChunk);
    const endpoints = await this.scope.runExclusive(() => this.parts.store.list(this.tenant, NIL, 1_000));
    const descriptions = new Map(endpoints.map(({ row }) => [row.id, row.description ?? '']));
    return messagesAsCsv(
      first,
      (before) => this.readMessagePage({ ...filter, before }, messagesPerChunk),
      descriptions,
    );
  }

  /** Reads a page of messages that match the filter, with their positions at ordered endpoints. */
  private async readMessagePage(filter: MessageFilter, size: number): Promise<WebhookPage<MessageSummary>> {
    const search = parseSearch(filter.search, [...this.parts.rules.eventTypes, testType]);
    const { endpoint } = filter;
    return this.scope.runExclusive(async () => {
      const found = endpoint === undefined ? undefined : await this.parts.store.require(this.tenant, endpoint);
      const type = matchChoice(filter.type, [...this.parts.rules.eventTypes, testType]) ?? filter.type;
      const page = await this.parts.log.list(
        this.tenant,
        found?.row.id,
        { ...filter, ...(type !== undefined && { type }) },
        search,
        size,
      );
      return { ...page, items: await this.parts.order.addPositions(this.tenant, page.items) };
    });
  }

  /**
   * Returns a message with its body and attempts.
   *
   * @param options.endpoint whose format the body has. Default: the message's first endpoint
   * @throws WebhookNotFoundError
   */
  message(id: string, options: { readonly endpoint?: string | undefined } | undefined): Promise<MessageDetail>;
  /**
   * Returns a message with its attempts, and with its body as its first endpoint gets it.
   *
   * @throws WebhookNotFoundError
   */
  message(id: string): Promise<MessageDetail>;
  // The signature without options can be a callback of `map`, which passes an index.
  message(id: string, options?: { readonly endpoint?: string | undefined }): Promise<MessageDetail> {
    const { log, order } = this.parts;
    return this.scope.runExclusive(async () => {
      const stored = await log.readMessage(this.tenant, id);
      const described = await order.addPositions(this.tenant, [stored]);
      const message = described[0]!;
      return { ...message, body: await this.bodyForEndpoint(message, options?.endpoint) };
    });
  }

  /**
   * Returns a message's body in the format of the chosen endpoint, or else of its first endpoint.
   *
   * @throws WebhookNotFoundError for a chosen endpoint that doesn't exist, if the application has formats
   */
  private async bodyForEndpoint(message: MessageDetail, chosenId: string | undefined): Promise<string | undefined> {
    const { store, formats } = this.parts;
    if (formats.isEmpty) return message.body;
    const firstId = message.endpoints[0]?.endpointId;
    let endpoint: StoredEndpoint | undefined;
    if (chosenId !== undefined) endpoint = await store.require(this.tenant, chosenId);
    else if (firstId !== undefined) endpoint = await store.find(this.tenant, firstId);
    if (message.body === undefined) return undefined;
    const stored = { uuid: uuidOf(message.id), kind: message.type, body: Buffer.from(message.body) };
    // The format of a removed endpoint is unknown, and may have left out fields that the customer must not see.
    if (!endpoint?.content) return this.scope.limited && formats.mayChangeBody(stored) ? undefined : message.body;
    return formats.bodyFor({ ...endpoint.row, ...endpoint.content }, stored);
  }

  /**
   * Sends a message to an endpoint again, with the same id, even if it was accepted, which it then stays. A waiting
   * message gets an extra attempt, which leaves its schedule as it is; then the call waits up to three seconds for the
   * outcome. The filter of the endpoint's format decides again, so a filtered message is only sent if the filter now
   * lets it pass.
   *
   * @throws WebhookNotFoundError; WebhookStateError for a disabled endpoint, and for a message that waits for another
   *   one
   */
  async resend(messageId: string, endpointId: string, options?: Repeatable): Promise<void> {
    const { row } = await this.scope.checkAndTakePermit('resends', () => this.scope.requireEnabled(endpointId));
    const call = idempotentCallDigest(options, this.tenant, 'resend', row.id, parseUuid(messageId));
    if (row.ordered) await this.scope.runExclusive(() => this.parts.order.requireFirst(row, messageId));
    await this.parts.repeats.runOnce(this.tenant, call, () =>
      this.parts.resender.resend(this.tenant, row.id, messageId),
    );
  }

  /**
   * Gives up a waiting or failed message at an ordered endpoint, so that those behind it are sent. Its state becomes
   * `not_sent`.
   *
   * @throws WebhookNotFoundError; WebhookStateError if it was accepted, or is not sent in order
   */
  async skip(messageId: string, endpointId: string): Promise<void> {
    const { row } = await this.scope.checkAndTakePermit('resends', () =>
      this.parts.store.require(this.tenant, endpointId),
    );
    await this.scope.runExclusive(() => this.parts.order.skip(row, messageId));
  }

  /**
   * Sends everything that an endpoint has missed, in the background: its waiting and its failed messages of the types
   * that it subscribes to. It tries one of each first, and stops if the endpoint keeps failing. While an earlier call
   * is still sending, it only returns its progress.
   *
   * @throws WebhookNotFoundError, WebhookInputError; WebhookStateError for a disabled endpoint
   */
  async recover(endpointId: string, options: RecoveryOptions = {}): Promise<Recovery> {
    const allWaiting = !options.createdFrom && !options.createdUntil;
    return recoverEndpoint(this.scope, endpointId, options, { allWaiting });
  }

  /**
   * The progress or the result of the last {@link recover} that had something to send.
   *
   * @returns `undefined` if there was none in the last day
   * @throws WebhookNotFoundError
   */
  async recovery(endpointId: string): Promise<Recovery | undefined> {
    return this.scope.withEndpoint(endpointId, ({ row }) => this.parts.recoveries.progress(row));
  }

  /**
   * Counts the messages that {@link resendFailed} would send again.
   *
   * @param span by when they failed
   * @throws WebhookNotFoundError, WebhookInputError
   */
  async countFailed(endpointId: string, span: TimeSpan = {}): Promise<FailedCount> {
    const { row } = await this.scope.checkAndTakePermit('resends', () =>
      this.parts.store.require(this.tenant, endpointId),
    );
    return this.scope.runExclusive(() => this.parts.failed.count(row, span));
  }

  /**
   * Sends the failed messages of an endpoint again, in the background. It stops if the endpoint keeps failing, but not
   * for messages that it rejects; see {@link resendProgress}.
   *
   * Pass the `asOf` of {@link countFailed}: only the messages that were counted are sent. `spreadOver` avoids
   * overloading a receiver that has just recovered.
   *
   * @returns the number of messages
   * @throws WebhookNotFoundError, WebhookInputError; WebhookStateError for a disabled endpoint, and for customers while
   *   an earlier call is still sending
   */
  async resendFailed(
    endpointId: string,
    { asOf, spreadOver, ...span }: TimeSpan & { readonly asOf: Date; readonly spreadOver?: Duration },
  ): Promise<{ readonly count: number }> {
    const { failed } = this.parts;
    await this.scope.checkAndTakePermit('resends', async () => {
      await this.scope.requireEnabled(endpointId);
      if (asOf instanceof Date && !Number.isNaN(asOf.getTime())) return;
      throw new WebhookInputError('asOf', 'that of countFailed: count first, and show how many it would be', 'asOf');
    });
    return this.scope.withEndpoint(endpointId, async ({ row }) => {
      // Operations share one runner in turn, so thousands from one customer would delay those of operators by hours.
      if (this.scope.limited && (await failed.progress(row))?.state === 'sending') {
        throw new WebhookStateError(
          'Failed messages of this endpoint are being sent already. Wait until that has ended.',
        );
      }
      return { count: await failed.resend(row, span, asOf, spreadOver) };
    });
  }

  /**
   * Shows how far the last {@link resendFailed} of an endpoint has come.
   *
   * @returns `undefined` if there was none
   * @throws WebhookNotFoundError
   */
  async resendProgress(endpointId: string): Promise<ResendProgress | undefined> {
    return this.scope.withEndpoint(endpointId, ({ row }) => this.parts.failed.progress(row));
  }
}
