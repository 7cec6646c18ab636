import type { DeliveryOperations } from 'nest-deliveries';
import type { QueueSeam } from '../../../queue/src';
import type { TransportName } from './transport';

/** $1 channels · $2 error · $3 how far back, in ms · $4 ids to leave out */
const failedSql = (schema: string): string => `
SELECT id FROM ${schema}.deliveries
 WHERE status = 'failed' AND channel = ANY ($1::text[]) AND last_error = $2
   AND settled_at >= now() - $3::float8 * interval '1 ms' AND id <> ALL ($4::uuid[])
 ORDER BY settled_at DESC LIMIT 200`;

const hour = 3_600_000;
const mostKept = 1_000;

/**
 * Retries the emails that failed before their refusal had repeated. They are read from the table, since other processes
 * have failed some of them.
 */
export class EarlyFailures {
  /** By delivery id, for the failures of this process. The table doesn't have the transport. */
  private readonly transports = new Map<string, TransportName>();

  constructor(
    private readonly seam: QueueSeam,
    private readonly operations: DeliveryOperations,
    private readonly channels: readonly string[],
  ) {}

  note(id: string, transport: TransportName): void {
    if (this.transports.set(id, transport).size > mostKept) {
      this.transports.delete(this.transports.keys().next().value!);
    }
  }

  /**
   * Never rejects: the next probe calls it again.
   *
   * @param lastSuccess by `performance.now()`. Without one, it looks back an hour
   * @param except gets the ids that are retried
   */
  async retry(
    transport: TransportName,
    kind: string,
    lastSuccess: number | undefined,
    except: Set<string>,
  ): Promise<void> {
    const age = lastSuccess === undefined ? hour : Math.min(performance.now() - lastSuccess, 24 * hour);
    const ofOthers = [...this.transports].flatMap(([id, each]) => (each === transport ? [] : id));
    const values = [this.channels, kind, age, [...except, ...ofOthers]];
    const sql = failedSql(this.seam.schema);
    const rows = await this.seam.queryForSend<{ id: string }>('deliveries_failed_emails', sql, values).catch(() => []);
    for (const { id } of rows) {
      await this.operations.retry(id, { actor: 'EmailModule' }).then(
        () => except.add(id),
        () => undefined,
      );
    }
  }
}
