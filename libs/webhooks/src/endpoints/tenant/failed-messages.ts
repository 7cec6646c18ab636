import {
  type BeginOptions,
  type DeliveryOperations,
  type Duration,
  InvalidRequestError,
  type Operation,
} from '../../../../deliveries/src';
import { type EndpointRow, type EndpointStore } from '../endpoint/endpoint-store';
import { WebhookInputError } from '../../core/errors';
import type { FailedCount, ResendProgress, TimeSpan } from '../message/message-views';
import { missedConditions } from './missed-messages';

/** Counts the failed messages of an endpoint, and sends them again with an operation of the queue. */
export class FailedMessages {
  constructor(
    private readonly schema: string,
    private readonly operations: DeliveryOperations,
    private readonly store: EndpointStore,
  ) {}

  /**
   * Counts the messages that failed at an endpoint in a time span.
   *
   * @throws WebhookInputError
   */
  async count(endpoint: EndpointRow, span: TimeSpan): Promise<FailedCount> {
    const { count, capped, asOf } = await withInputErrors(() =>
      this.operations.preview('retry', missedConditions(this.schema, endpoint, 'failed', span)),
    );
    return { count, capped, asOf };
  }

  /**
   * Starts an operation that retries the messages that failed at an endpoint in a time span.
   *
   * @returns the number of messages
   * @throws WebhookInputError
   */
  async resend(endpoint: EndpointRow, span: TimeSpan, asOf: Date, over: Duration | undefined): Promise<number> {
    // The actor isn't the tenant's name, which would stay in the audit trail after the tenant is erased.
    const options: BeginOptions = { actor: 'tenant', asOf, ...(over !== undefined && { over }) };
    const { id, expected } = await withInputErrors(() =>
      this.operations.begin('retry', missedConditions(this.schema, endpoint, 'failed', span), options),
    );
    await this.store.saveLastResend(endpoint, id);
    return expected;
  }

  /** Returns the progress of an endpoint's last `resendFailed`, if its operation still exists. */
  async progress({ last_resend: id }: EndpointRow): Promise<ResendProgress | undefined> {
    if (id === null) return undefined;
    try {
      return toResendProgress(await this.operations.operation(id));
    } catch (error) {
      // Clean-up has deleted it.
      if (error instanceof InvalidRequestError) return undefined;
      throw error;
    }
  }
}

function toResendProgress({ status, expected, done, skipped, gaveUp, startedAt, endedAt }: Operation): ResendProgress {
  // Only an HTTP status is shown. Other errors would reveal why there was no connection.
  const httpStatus = Number(gaveUp[0]?.error ?? NaN);
  return {
    state: status === 'done' || status === 'stopped' ? status : 'sending',
    count: expected,
    left: expected - done - skipped,
    lastStatus: Number.isInteger(httpStatus) ? httpStatus : undefined,
    startedAt,
    endedAt: endedAt ?? undefined,
  };
}

/**
 * Runs an operation of the queue, and reports its invalid arguments as errors of the tenant's input.
 *
 * @throws WebhookInputError for an invalid time span
 */
export async function withInputErrors<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof InvalidRequestError)) throw error;
    const name = error.path === 'over' ? 'spreadOver' : error.path;
    throw new WebhookInputError(name, error.rule.replace(/^must be /, ''), name);
  }
}
