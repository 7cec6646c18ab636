import { BadRequestException, Injectable } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import { createHash, randomUUID } from 'node:crypto';
import { DataSource, type EntityManager } from 'typeorm';
import { validate as isUuid } from 'uuid';
import { html, type Html } from '../../libs/pages/src';

/** The fields of a posted form. */
export type FormFields = Readonly<Record<string, unknown>>;

/** Renders a form's idempotency key, which is new each time that its page is rendered. */
export const onceField = (): Html => html`<input type="hidden" name="once" value="${randomUUID()}" />`;

/**
 * Reads the value of {@link onceField}.
 *
 * @throws BadRequestException
 */
export function requiredOnce({ once }: FormFields): string {
  if (typeof once === 'string' && isUuid(once)) return once;
  throw new BadRequestException('The form is incomplete. Reload its page, and send it again.');
}

/** Lets a form act only once, even if it is sent twice at the same time or again after a restart. */
@Injectable()
export class SentForms {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly dataSource: DataSource,
  ) {}

  /**
   * Runs `work` in a transaction, or returns the result of an earlier call with the same key. A call that throws
   * changes nothing, and leaves its key unused.
   *
   * @param work returns JSON without secrets. The services that it calls join its transaction
   */
  once<Result>(key: readonly string[], work: (tx: EntityManager) => Promise<Result>): Promise<Result> {
    const digest = digestOf(key);
    return this.recorder.transaction(async (tx) => {
      // A concurrent call with the same key waits here until the first one has ended.
      const inserted = await tx.query<unknown[]>(
        'INSERT INTO shop_forms (key_digest) VALUES ($1) ON CONFLICT DO NOTHING RETURNING true',
        [digest],
      );
      if (inserted.length === 0) return (await tx.query<[{ result: Result }]>(resultSql, [digest]))[0].result;
      const result = await work(tx);
      await tx.query('UPDATE shop_forms SET result = $2 WHERE key_digest = $1', [digest, JSON.stringify(result)]);
      return result;
    });
  }

  /** Returns the result of the call of {@link once} with this key, or undefined if there was none. */
  async resultOf<Result>(key: readonly string[]): Promise<Result | undefined> {
    const [row] = await this.dataSource.query<{ result: Result }[]>(resultSql, [digestOf(key)]);
    return row?.result;
  }
}

const resultSql = 'SELECT result FROM shop_forms WHERE key_digest = $1';

/** Only the digest of a key is stored, because a key can contain the token of a link. */
const digestOf = (key: readonly string[]): Buffer => createHash('sha256').update(JSON.stringify(key)).digest();
