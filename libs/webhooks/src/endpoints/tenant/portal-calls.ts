import { MAX, NIL } from 'uuid';
import { distinctivePart, findSimilarNames } from '../../../../operations/src';
import { messageIdOf } from '../../core/sign/values';
import { toEndpointView } from '../endpoint/endpoint-store';
import type { Repeatable, WebhookEndpoint } from '../endpoint/endpoint-views';
import { countUnsubscribed } from '../endpoint/unsubscribed-messages';
import { messagesAsCsv, messagesPerChunk } from '../log/message-csv';
import { decodeCursor } from '../log/message-log';
import { containingNamesSql } from '../log/message-search';
import { messagesPerPage, type MessageSummary, type WebhookPage } from '../message/message-views';
import { type MissedCount, type MissedFilter, readAllMissed, readMissed } from './missed-messages';
import { recoverEndpoint } from './recover-endpoint';
import type { TenantScope } from './tenant-scope';

/**
 * The calls that only the portal makes for a tenant. Its forms act on what a page has shown, which may be long ago.
 * Each call throws `WebhookNotFoundError` for an unknown endpoint.
 */
export class PortalCalls {
  constructor(private readonly scope: TenantScope) {}

  /** Returns an endpoint without its condition, whose counts take longer the more messages it has missed. */
  endpoint(id: string): Promise<WebhookEndpoint> {
    const { disableAfterMs } = this.scope.parts;
    return this.scope.withEndpoint(id, ({ row, content }) =>
      Promise.resolve(toEndpointView(row, content, disableAfterMs)),
    );
  }

  /** Returns all endpoints of the tenant without their conditions. */
  async endpoints(): Promise<WebhookEndpoint[]> {
    const { tenant, parts } = this.scope;
    const stored = await this.scope.runExclusive(() => parts.store.list(tenant, NIL, null));
    return stored.map(({ row, content }) => toEndpointView(row, content, parts.disableAfterMs));
  }

  /**
   * Counts and lists the messages that {@link recover} would send, newest first.
   *
   * @param before the `next` of the previous page
   */
  missed(
    endpointId: string,
    filter: MissedFilter,
    before?: string,
  ): Promise<MissedCount & WebhookPage<MessageSummary>> {
    const { tenant, parts } = this.scope;
    return this.scope.withEndpoint(endpointId, async ({ row }) => {
      const start = before === undefined ? MAX : decodeCursor(before);
      const { ids, ...count } = await readMissed(parts.tables, row, filter, start, messagesPerPage + 1);
      const pageIds = ids.slice(0, messagesPerPage);
      const messages = await parts.log.readMany(tenant, row.id, pageIds);
      const next = ids.length > messagesPerPage ? messageIdOf(pageIds.at(-1)!) : undefined;
      return { ...count, items: await parts.order.addPositions(tenant, messages), next };
    });
  }

  /** Exports all messages that {@link missed} lists with this filter as CSV, however many they are. */
  async exportMissed(endpointId: string, filter: MissedFilter): Promise<AsyncIterable<string>> {
    const { tenant, parts } = this.scope;
    const { row, ids } = await this.scope.withEndpoint(endpointId, async (found) => ({
      row: found.row,
      ids: await readAllMissed(parts.tables, found.row, filter),
    }));
    const readChunk = (offset: string): Promise<WebhookPage<MessageSummary>> =>
      this.scope.runExclusive(async () => {
        const end = Number(offset) + messagesPerChunk;
        const messages = await parts.log.readMany(tenant, row.id, ids.slice(Number(offset), end));
        return {
          items: await parts.order.addPositions(tenant, messages),
          next: end < ids.length ? String(end) : undefined,
        };
      });
    return messagesAsCsv(await readChunk('0'), readChunk, new Map([[row.id, row.description ?? '']]));
  }

  /** Counts the messages that aren't sent to an endpoint because it has unsubscribed from their types. */
  countUnsubscribed(endpointId: string): Promise<number> {
    return this.scope.withEndpoint(endpointId, ({ row }) => countUnsubscribed(this.scope.parts.tables, row));
  }

  /** Starts a recovery of the messages that {@link missed} has listed with this filter. */
  async recover(endpointId: string, options: MissedFilter & Repeatable): Promise<void> {
    await recoverEndpoint(this.scope, endpointId, options, options);
  }

  /** Stops the recovery that began at this time. */
  stopRecovery(endpointId: string, startedAt: Date | undefined): Promise<void> {
    return this.scope.withEndpoint(endpointId, ({ row }) => this.scope.parts.recoveries.stop(row, startedAt));
  }

  /** Ends the secrets that are older than this one. If it has ended itself, so have they. */
  async revokeSecretsBefore(endpointId: string, secretId: string): Promise<void> {
    await this.scope.takePermit('changes');
    await this.scope.updateEndpoint(endpointId, (row, content) => {
      const position = content.secrets.findIndex(({ id }) => id === secretId);
      const secrets = position < 0 ? content.secrets : content.secrets.slice(0, position + 1);
      return { ...row, content: { ...content, secrets } };
    });
  }

  /** Returns the subjects and keys of recent messages that a text may mean, such as `ord_9002` for `#9002`. */
  async suggestNames(text: string): Promise<string[]> {
    const { tenant, parts } = this.scope;
    const { database, schema } = parts.tables;
    const rows = await this.scope.runExclusive(() =>
      database.rows<{ name: string }>(containingNamesSql(schema), [tenant, distinctivePart(text)]),
    );
    return findSimilarNames(
      text,
      rows.map(({ name }) => name),
    );
  }
}
