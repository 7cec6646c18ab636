import { MAX, NIL } from 'uuid';
import { messageIdOf } from '../../core/sign/values';
import { toEndpointView } from '../endpoint/endpoint-store';
import type { Repeatable, WebhookEndpoint } from '../endpoint/endpoint-views';
import { decodeCursor } from '../log/message-log';
import { containingNameSql } from '../log/message-search';
import { messagesPerPage, type MessageSummary, type WebhookPage } from '../message/message-views';
import { type MissedCount, type MissedFilter, readMissed } from './missed-messages';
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

  /** Returns a subject or a key of a recent message that contains a text, such as `ord_9002` for `9002`. */
  async findNameContaining(text: string): Promise<string | undefined> {
    const { tenant, parts } = this.scope;
    const { database, schema } = parts.tables;
    const [row] = await this.scope.runExclusive(() =>
      database.rows<{ name: string }>(containingNameSql(schema), [tenant, text]),
    );
    return row?.name;
  }
}
