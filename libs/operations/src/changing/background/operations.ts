// A change of many deliveries is an operation in the background. It stores their ids when it begins, so its number is
// exact, stopping it leaves the rest untouched, and the audit trail needs one entry. Any process continues it: the lock
// on its row is the lease. It changes up to 500 rows per transaction with `SKIP LOCKED`, so it can't deadlock with
// workers or clean-up.
import { Injectable } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import { DeliveriesLogger } from '../../../../options/src';
import { InvalidRequestError, OwnDatabase, Queue } from '../../../../queue/src';
import {
  readActor,
  checkLimit,
  type DeliveryConditions,
  isUuid,
  optionalFlag,
  optionalInstant,
  refuseUnknownKeys,
  requireConditions,
} from '../../core/conditions';
import { RevivableChannels } from '../../reading/channels/revivable-channels';
import { DeliveryFinder, maxGroupedDeliveries } from '../../reading/list/delivery-finder';
import { Selection } from '../../reading/list/selection';
import { ReceiverNames } from '../../reading/describe/receiver-names';
import type { Statement } from './change.sql';
import type {
  BeginOptions,
  Operation,
  OperationFilter,
  OperationKind,
  OperationPreview,
  OperationResults,
} from './operation';
import { optionalDelay } from './delay';
import { OperationRunner } from './operation-runner';
import { beginSql, type NewOperation, operationsSql, restoreSql, stopSql } from './operation.sql';
import { adviceAfterGivingUp, resultsSql } from './results';
import { UnknownNames } from './unknown-names';

/** How long a `cancel` waits by default before it starts, so that the operator can undo it. */
const cancelUndoWindowMs = 10_000;
/** The timeout for storing the ids of a new operation. A million ids take a few seconds. */
const beginTimeoutMs = 60_000;

/** Begins and stops changes of many deliveries. `OperationRunner` does the work. */
@Injectable()
export class Operations {
  private readonly logger = new DeliveriesLogger();

  constructor(
    private readonly database: OwnDatabase,
    private readonly finder: DeliveryFinder,
    private readonly revivable: RevivableChannels,
    private readonly names: ReceiverNames,
    private readonly runner: OperationRunner,
    private readonly unknownNames: UnknownNames,
    private readonly queue: Queue,
  ) {}

  /** Counts the deliveries that an operation would change, in all and by handler and channel. */
  async preview(kind: OperationKind, conditions: DeliveryConditions): Promise<OperationPreview> {
    // A `restore` selects by operation instead, and is refused here.
    const wanted = kind as Exclude<OperationKind, 'restore'>;
    requireConditions(conditions, wanted);
    const all = await this.finder.count(conditions, { kind: wanted, asOf: 'infinity' });
    if (all.count === 0) {
      return { ...all, ordered: 0, groups: [], ...(await this.unknownNames.findWarning(conditions)) };
    }
    const groups = await this.finder.group(conditions, { kind: wanted, asOf: all.asOf }, all.count);
    // Workers go on between the two reads. A count above the sum of the groups would suggest that some are missing.
    const groupedCount = groups?.reduce((sum, group) => sum + group.count, 0) ?? Infinity;
    const hasAllGroups = !all.capped && groupedCount < maxGroupedDeliveries;
    const preview = { ...all, ...(hasAllGroups && { count: groupedCount }), ordered: 0, ...(groups && { groups }) };
    if (kind === 'retry') return { ...preview, ...(await this.finder.countBehind(kind, conditions)) };
    if (kind !== 'cancel') return preview;
    const { count } = await this.finder.count(conditions, { kind: wanted, asOf: 'infinity', ordered: true });
    return { ...preview, ordered: count, ...(count > 0 && (await this.finder.countBehind(kind, conditions))) };
  }

  async begin(kind: OperationKind, conditions: DeliveryConditions, options: BeginOptions): Promise<Operation> {
    // A `restore` selects by operation instead, and is refused here.
    const wanted = kind as Exclude<OperationKind, 'restore'>;
    requireConditions(conditions, wanted);
    refuseUnknownKeys(options, ['actor', 'over', 'startIn', 'asOf', 'restartAgeBehind']);
    const operation = this.newOperation(kind, conditions, options);
    const asOf = optionalInstant(options.asOf, 'asOf') ?? 'infinity';
    const select = await this.finder.selector(conditions, { kind: wanted, asOf });
    const begun = await this.store(beginSql(select(), operation), operation.id);
    if (begun.expected > 0) return begun;
    const { warning } = await this.unknownNames.findWarning(conditions);
    if (warning === undefined) return begun;
    this.logger.warn(`The bulk ${kind} ${begun.id} has changed nothing. ${warning}`);
    return { ...begun, warning };
  }

  /** Begins an operation that makes the deliveries of an ended `cancel` pending again. */
  async restore(id: string, options: { readonly actor: string }): Promise<Operation> {
    const cancelled = await this.getById(id);
    const revivable = await this.revivable.names();
    if (revivable.length === 0) {
      throw new InvalidRequestError('id', 'must be restored in an application that has its channels');
    }
    if (!cancelled.canRestore) throw new InvalidRequestError('id', 'must be that of a cancel that has ended');
    const operation = this.newOperation('restore', cancelled.conditions, { actor: readActor(options) });
    const all = new Selection(this.queue.schema, {});
    return this.store(restoreSql(all, id, revivable, operation), operation.id);
  }

  async stop(id: string, options: { readonly actor: string }): Promise<Operation> {
    const actor = readActor(options);
    await this.getById(id);
    await this.database.transaction((run) => run(stopSql(this.queue.schema), [id, actor]));
    return this.getById(id);
  }

  async getById(id: string): Promise<Operation> {
    const [found] = isUuid(id) ? await this.readOperations(id, false, null, 1) : [];
    if (!found) throw new InvalidRequestError('id', 'must be that of an operation');
    return found;
  }

  async list(filter: OperationFilter): Promise<Operation[]> {
    refuseUnknownKeys(filter, ['active', 'deliveryId', 'limit']);
    const { active, deliveryId, limit } = filter;
    if (deliveryId !== undefined && !isUuid(deliveryId)) throw new InvalidRequestError('deliveryId', 'must be an id');
    return this.readOperations(null, optionalFlag(active, 'active'), deliveryId ?? null, checkLimit(limit, 20, 1_000));
  }

  private newOperation(kind: OperationKind, conditions: DeliveryConditions, options: BeginOptions): NewOperation {
    const durationMs = optionalDelay(options.over, 'over') ?? 0;
    const startDelayMs = optionalDelay(options.startIn, 'startIn') ?? (kind === 'cancel' ? cancelUndoWindowMs : 0);
    // Don't store the customer, because personal data in the conditions would outlive a purge.
    const { customer: _, ...stored } = conditions;
    return {
      id: uuidv7(),
      kind,
      conditions: JSON.stringify(stored),
      actor: readActor(options),
      restartAgeBehind: optionalFlag(options.restartAgeBehind, 'restartAgeBehind'),
      startDelayMs,
      durationMs,
      sendsProbes: kind === 'retry' || kind === 'send',
    };
  }

  /** Inserts a new operation, wakes the runner, and returns the stored operation. */
  private async store({ text, values }: Statement, id: string): Promise<Operation> {
    await this.database.transaction((run) => run(text, values), beginTimeoutMs);
    this.runner.wake();
    return this.getById(id);
  }

  /** Reads operations, newest first, and adds the names of their receivers and the results of the newest five. */
  private async readOperations(
    id: string | null,
    active: boolean,
    deliveryId: string | null,
    limit: number,
  ): Promise<Operation[]> {
    const rows: Omit<Operation, 'canRestore'>[] = await this.database.rows(operationsSql, {
      id,
      onlyActive: active,
      deliveryId,
      limit,
    });
    const names = await this.names.of(rows.flatMap(({ gaveUp }) => gaveUp));
    const revivable = rows.some(({ kind }) => kind === 'cancel') ? await this.revivable.names() : [];
    const results = await this.readResults(rows.slice(0, 5), id === null);
    return rows.map((row) => ({
      ...row,
      ...(results.has(row.id) && { results: results.get(row.id) }),
      conditions: parseStoredConditions(row.conditions),
      gaveUp: row.gaveUp.map((receiver) => ({ ...names.named(receiver), advice: adviceAfterGivingUp })),
      canRestore: row.kind === 'cancel' && row.endedAt !== null && row.done > 0 && revivable.length > 0,
    }));
  }

  /** Counts the outcomes of the deliveries of each ended `retry` or `send`, by operation id. */
  private async readResults(
    operations: readonly Omit<Operation, 'canRestore'>[],
    onlyRecent: boolean,
  ): Promise<Map<string, OperationResults>> {
    const ids = operations
      .filter(({ kind, endedAt }) => endedAt && ['retry', 'send'].includes(kind))
      .map(({ id }) => id);
    if (ids.length === 0) return new Map();
    const rows = await this.database.rows<OperationResults & { id: string }>(resultsSql(this.queue.schema), [
      ids,
      onlyRecent,
    ]);
    return new Map(rows.map(({ id, ...results }) => [id, results]));
  }
}

/** Restores an operation's conditions from their stored JSON, in which times are strings. */
function parseStoredConditions(stored: object): DeliveryConditions {
  const times = ['from', 'until', 'createdAfter', 'createdBefore'];
  return Object.fromEntries(
    Object.entries(stored).map(([name, value]) => [name, times.includes(name) ? new Date(value as string) : value]),
  );
}
