// An idempotency key is a row in `webhook_paces`, named by a digest. Its time and the digest give the id of a new
// endpoint or test, so a repeat finds what the first call made. A secret is sealed with the digest of its call, which
// lets a repeat show it again without a second copy.
import { createHash } from 'node:crypto';
import { v7 as uuidv7 } from 'uuid';
import { paceKeySql } from '../../../../queue/src';
import type { KeyedMutex } from '../../../../utils/src';
import type { Repeatable } from '../endpoint/endpoint-views';
import type { TenantTables } from '../message/tenant-tables';
import { read } from '../../core/read';

/** Returns the SHA-256 of the values' JSON, in base64url. */
export const hashValues = (...values: readonly unknown[]): string =>
  createHash('sha256').update(JSON.stringify(values)).digest('base64url');

/**
 * Returns the digest that identifies an idempotent call, without revealing its tenant or key.
 *
 * @param action the name of the action, and its target
 * @returns undefined without an idempotency key
 * @throws WebhookInputError
 */
export function idempotentCallDigest(
  given: Repeatable | undefined,
  tenant: string,
  ...action: readonly unknown[]
): string | undefined {
  if (given?.idempotencyKey === undefined) return undefined;
  const key = read.text(given.idempotencyKey, 'idempotencyKey');
  if (key.length < 1 || key.length > 255) read.refuse('idempotencyKey', 'must be 1 to 255 characters');
  return hashValues(tenant, key, ...action);
}

/** SQL for the key of the call in $1. */
const callKeySql = paceKeySql.idempotentCall('$1');

/**
 * Claims an idempotent call. Returns no row if it was claimed before. The table of rate limits has what this needs: a
 * time by a name, which clean-up deletes after a day. $1 call
 */
const claimCallSql = (schema: string): string => `
INSERT INTO ${schema}.webhook_paces (id, next_at) VALUES (${callKeySql}, clock_timestamp())
ON CONFLICT (id) DO NOTHING RETURNING next_at`;

/** Reads when an idempotent call was first claimed. $1 call */
const readClaimTimeSql = (schema: string): string =>
  `SELECT next_at FROM ${schema}.webhook_paces WHERE id = ${callKeySql}`;

/** Deletes the claim of an idempotent call, so that a repeat runs again. $1 call */
const releaseClaimSql = (schema: string): string => `DELETE FROM ${schema}.webhook_paces WHERE id = ${callKeySql}`;

/** Recognizes calls that are repeated, by a double click or by a client that missed the answer. */
export class IdempotentCalls {
  /** The idempotent calls that are in progress in this process, by digest. Repeats share their promise. */
  private readonly callsInProgress = new Map<string, Promise<string>>();

  constructor(
    private readonly tables: TenantTables,
    private readonly tenantMutex: KeyedMutex,
  ) {}

  /**
   * Claims an idempotent call for all processes. Returns whether this is the first call, and a UUID with the time of
   * the first call, which is the same for its repeats.
   */
  async claim(tenant: string, call: string): Promise<{ readonly id: string; readonly isFirst: boolean }> {
    const { schema, database } = this.tables;
    const { at, isFirst } = await this.tenantMutex.run(tenant, () =>
      database.transaction(async (run) => {
        for (;;) {
          const [inserted] = await run<{ next_at: Date }>(claimCallSql(schema), [call]);
          const [row] = inserted ? [inserted] : await run<{ next_at: Date }>(readClaimTimeSql(schema), [call]);
          if (row) return { at: row.next_at, isFirst: inserted !== undefined };
        }
      }, 10_000),
    );
    return { id: uuidv7({ msecs: at.getTime(), random: Buffer.from(call, 'base64url') }), isFirst };
  }

  /**
   * Runs `work` unless an earlier call with the same digest has. If it fails, a repeat tries again.
   *
   * @param work gets the id of the {@link claim}, or undefined without a call
   * @returns that id
   */
  async runOnce(
    tenant: string,
    call: string | undefined,
    work: (id: string | undefined) => Promise<unknown>,
  ): Promise<string | undefined> {
    if (call === undefined) return work(undefined).then(() => undefined);
    const running =
      this.callsInProgress.get(call) ??
      this.runIfFirst(tenant, call, work).finally(() => this.callsInProgress.delete(call));
    this.callsInProgress.set(call, running);
    return running;
  }

  /** Runs `work` if this call wins the claim, and releases the claim if it fails. Returns the claim's id. */
  private async runIfFirst(tenant: string, call: string, work: (id: string) => Promise<unknown>): Promise<string> {
    const { id, isFirst } = await this.claim(tenant, call);
    if (!isFirst) return id;
    try {
      await work(id);
      return id;
    } catch (error) {
      const { schema, database } = this.tables;
      await this.tenantMutex.run(tenant, () =>
        database.transaction((run) => run(releaseClaimSql(schema), [call]), 10_000),
      );
      throw error;
    }
  }
}
