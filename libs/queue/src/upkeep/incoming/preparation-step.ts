import type { Channel } from '../../channels/registry/channel-registry';
import type { LocalHandler, StoredHandler } from '../../channels/registry/known-handlers';
import { hasLatestOnlyKey, isDedupedUntilEnded } from '../../core/delivery/handler-rows';
import { takeOrdinals } from '../../channels/order/ordinals.sql';
import type { ReactionCause, Reactions } from '../../recording/reactions/reactions';
import { assignOrdinals } from '../../recording/record/ordinals';
import type { NewDelivery } from '../../recording/record/plan';
import { keyedDraftsJson, lockOrFreeKeysSql } from '../../recording/record/ended-keys.sql';
import { checkAndNameDraft, newDelivery } from '../../recording/record/new-delivery';
import { classOf } from '../../core/thrown/describe-thrown';
import { storyAloneSql, storyCall } from '../../recording/story/story.sql';
import type { SqlRunner } from '../../database/connections/named-sql';
import { takeDedupeKeysSql } from './dedupe-keys.sql';
import { cancelOutdatedSql, keepNewestSql } from './outdated.sql';
import {
  deleteDuplicatesSql,
  failInvalidDraftsSql,
  backlogFrontSql,
  type IncomingRow,
  lockHandlerSql,
  moveToChannelSql,
  requeueRetriedSql,
} from './prepare.sql';
import { applyPurgesSql } from './purges.sql';

/**
 * How many incoming deliveries one transaction prepares. Their payloads are in memory together, and recorders may wait
 * for their ordering keys.
 */
const maxDeliveriesPerStep = 100;

/** The result of one step, which prepares some of a handler's incoming deliveries. */
export interface StepResult {
  readonly deliveries: readonly NewDelivery[];
  /** The deliveries for which a function of the handler, such as `orderingKey`, has thrown. */
  readonly failures: readonly { readonly id: string; readonly destination: string; readonly error: unknown }[];
  /** The failures for which reactions were recorded. */
  readonly reacted: readonly ReactionCause[];
  /** Whether the step reached its size limit, so that more deliveries may wait. */
  readonly isFull: boolean;
}

const toIds = (rows: readonly { readonly id: string }[]): string[] => rows.map(({ id }) => id);

/** Prepares the first incoming deliveries of one handler, in the transaction of `run`. */
export class PreparationStep {
  constructor(
    private readonly run: SqlRunner,
    private readonly schema: string,
    private readonly channel: Channel,
    private readonly handler: LocalHandler,
    private readonly reactions: Reactions,
  ) {}

  /**
   * Drafts the deliveries at the front of the handler's backlog, and moves them to its channel.
   *
   * @param options.hasRetries whether an operator has retried deliveries, which must first return to the backlog
   * @param options.hasMissedEvents whether the backlog can hold events from before the handler's subscription
   * @returns undefined if another process, or a purge, has the handler's lock
   */
  async prepare({
    hasRetries,
    hasMissedEvents,
  }: Readonly<Record<'hasRetries' | 'hasMissedEvents', boolean>>): Promise<StepResult | undefined> {
    const { run, schema, handler } = this;
    const [lock] = await run<{ locked: boolean }>(lockHandlerSql(schema), [handler.channel, handler.name]);
    if (!lock!.locked) return undefined;
    if (hasRetries) {
      await run(requeueRetriedSql, { channel: handler.channel, handler: handler.name, limit: maxDeliveriesPerStep });
    }
    const rows = await this.lockBacklogFront();
    const duplicates = rows.filter((row) => row.is_duplicate);
    if (duplicates.length > 0) await run(deleteDuplicatesSql(schema), [toIds(duplicates)]);
    const { deliveries, failures } = this.draftDeliveries(rows.filter((row) => !row.is_duplicate));
    if (failures.length > 0) {
      await run(failInvalidDraftsSql(schema), [toIds(failures), failures.map(({ error }) => classOf(error))]);
    }
    const reacted = failures.flatMap(
      (failure) => this.reactions.findForFailure({ ...failure, channel: handler.channel }) ?? [],
    );
    await this.reactions.record(run, reacted);
    if (deliveries.length > 0) await this.moveToChannel(deliveries);
    // This comes before the purges, because a purged delivery that is still pending replaces the others of its key.
    if (deliveries.some(({ draft }) => hasLatestOnlyKey(draft))) await this.endOutdated(rows, hasMissedEvents);
    if (deliveries.some(({ draft }) => draft.recipient !== null)) {
      const reacting = handler.sources.filter(({ reactsTo }) => reactsTo).map(({ destination }) => destination);
      await run(applyPurgesSql, { channel: handler.channel, ids: toIds(deliveries), reactingDestinations: reacting });
    }
    // This comes after the purges, which would miss a repeat, and whose deliveries must not take a key.
    if (handler.hasDedupeKey) await this.dropRepeats(deliveries);
    return { deliveries, failures, reacted, isFull: rows.length === maxDeliveriesPerStep };
  }

  /**
   * Reads and locks the first deliveries of the handler's backlog.
   *
   * During a deployment, the backlog can hold event types that only other versions of the handler have. To keep the
   * order, the step ends there while such a process is live. Otherwise those deliveries are passed over, because they
   * would block the handler for ever.
   */
  private async lockBacklogFront(): Promise<IncomingRow[]> {
    const { run, schema } = this;
    const { channel, name, sources, hasDedupeKey = false } = this.handler;
    const skippedDestinations: string[] = [];
    for (;;) {
      const rows: IncomingRow[] = await run(backlogFrontSql, {
        channel,
        handler: name,
        limit: maxDeliveriesPerStep,
        skippedDestinations,
        hasDedupeKey,
      });
      const unknown = rows.find((row) => !sources.some(({ destination }) => destination === row.destination));
      if (!unknown) return rows;
      const [result] = await run<{ stored: StoredHandler[] }>(`SELECT ${schema}.stored_handlers() AS stored`);
      const isRunElsewhere = result!.stored.some(
        (stored) => stored.isRun && stored.channel === channel && stored.destination === unknown.destination,
      );
      if (isRunElsewhere) return rows.slice(0, rows.indexOf(unknown));
      skippedDestinations.push(unknown.destination);
    }
  }

  /**
   * Calls the handler's functions, such as `orderingKey`, to draft each row. A row for which they throw becomes a
   * failure.
   */
  private draftDeliveries(rows: readonly IncomingRow[]): Pick<StepResult, 'deliveries' | 'failures'> {
    const { channel, handler } = this;
    const deliveries: NewDelivery[] = [];
    const failures: StepResult['failures'][number][] = [];
    for (const { id, event_id, destination, payload, occurred_at } of rows) {
      try {
        const source = handler.sources.find((candidate) => candidate.destination === destination)!;
        const draft = {
          recipient: this.reactions.recipientFor(source, payload),
          ...source.draftOf(payload, occurred_at),
          // The row keeps its payload. That of a reaction may be slightly above the limit for drafts.
          payload: null,
        };
        deliveries.push({
          ...newDelivery(
            event_id,
            checkAndNameDraft(channel.name, channel.instance, draft, `Handler "${handler.name}"`),
          ),
          id,
        });
      } catch (error) {
        failures.push({ id, destination, error });
      }
    }
    return { deliveries, failures };
  }

  /** Gives drafted deliveries their ordinals, moves them to the handler's channel, and stores their names. */
  private async moveToChannel(deliveries: readonly NewDelivery[]): Promise<void> {
    const { run, schema, channel } = this;
    const ordered = deliveries.filter(({ draft }) => draft.orderingKey !== null);
    if (ordered.length > 0) {
      await assignOrdinals(ordered, (wanted) => run(takeOrdinals(schema).plain.text, [null, wanted]));
    }
    // Claims take deliveries without a key by due time, so those times rise through the step.
    const rows = deliveries.map(({ id, ordinal, draft }, index) => ({
      ...draft,
      ...(draft.notBefore &&
        draft.notBefore.getTime() <= Date.now() && { notBefore: null, overdueSince: draft.notBefore }),
      isLatestOnly: hasLatestOnlyKey(draft),
      payload: undefined,
      id,
      ordinal,
      behind: deliveries.length - index,
    }));
    await run(moveToChannelSql(schema), [channel.name, JSON.stringify(rows)]);
    const story = storyCall([], deliveries, undefined);
    if (story) await run(storyAloneSql(schema, story.of), [...story.values]);
  }

  /** Applies the handler's `dedupeKey` to prepared deliveries, such as those of a replay. */
  private async dropRepeats(deliveries: readonly NewDelivery[]): Promise<void> {
    const keyed = deliveries.filter(({ draft }) => draft.dedupeKey !== null);
    const [first] = keyed;
    if (!first) return;
    if (isDedupedUntilEnded(first.draft)) {
      await this.run(lockOrFreeKeysSql(this.schema, '$1'), [keyedDraftsJson(keyed)]);
    }
    await this.run(takeDedupeKeysSql, {
      channel: this.handler.channel,
      ids: toIds(keyed),
      keys: keyed.map(({ draft }) => draft.dedupeKey),
      digest: first.draft.dedupeDigest,
    });
  }

  /**
   * Ends the `latestOnly` deliveries whose key already has a newer event. An event that was passed over or retried
   * enters its key late, and must not replace a newer one.
   */
  private async endOutdated(rows: readonly IncomingRow[], hasMissedEvents: boolean): Promise<void> {
    const { run, schema, handler } = this;
    const commits = rows.map((row) => row.commit_ordinal);
    await run(keepNewestSql, {
      channel: handler.channel,
      ids: toIds(rows),
      commitOrdinals: commits,
      hasSeveralTypes: handler.sources.length > 1,
      hasMissedEvents,
    });
    const retried = rows.filter((row) => row.is_retried);
    if (retried.length > 0) await run(cancelOutdatedSql(schema), [toIds(retried)]);
  }
}
