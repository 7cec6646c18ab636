import { Injectable } from '@nestjs/common';
import { handlersChannel, InvalidRequestError, OwnDatabase } from '../../../../queue/src';
import { ReceiverFinder } from '../describe/receiver-finder';
import {
  checkLimit,
  type DeliveryConditions,
  noPlace,
  optionalFlag,
  optionalText,
  refuseUnknownKeys,
} from '../../core/conditions';
import { ReceiverNames } from '../describe/receiver-names';
import type { Receiver } from '../../core/receiver';
import { failuresSql } from './failures.sql';

/** Selects groups of failures. */
export interface FailureFilter {
  readonly channel?: string;
  /** Selects only this receiver or handler. It needs `channel`. */
  readonly lane?: string;
  /** 1 to 1,000. Default: 50. */
  readonly limit?: number;
  /** Adds `message` and `stack`, which can hold secrets. Default: false. */
  readonly details?: boolean;
}

/** The deliveries of a channel that have failed or are being retried with one error from one place in the code. */
export interface FailureGroup {
  /** The channel, or the receiver if the group has only one. */
  readonly receiver: Receiver;
  /** Set if all its deliveries are for one handler or email handler. */
  readonly handler?: string | null;
  readonly error: string;
  /** Null if the error was not thrown, such as a status code. */
  readonly place: string | null;
  readonly errorClass: string | null;
  readonly retrying: number;
  readonly failed: number;
  /** Whether there were too many to read, so that the group may be larger. */
  readonly capped: boolean;
  /** The delivery with the newest attempt, and when that ended. */
  readonly deliveryId: string;
  readonly lastAt: Date | null;
  /** The HTTP or SMTP status of what that attempt threw. Like the message, it may differ within the group. */
  readonly statusCode?: number;
  /** The error message of that attempt. It needs `details` and the option `errorDetails`, as does `stack`. */
  readonly message?: string;
  readonly stack?: string;
  /** Selects the group in `list` and `begin`. */
  readonly conditions: DeliveryConditions;
}

/** A row of `failuresSql`: a group of failures, before its receiver is named. */
interface FailureRow extends Omit<FailureGroup, 'receiver' | 'conditions'> {
  readonly channel: string;
  readonly lane: string | null;
  readonly details: Pick<FailureGroup, 'statusCode' | 'message' | 'stack'> | null;
}

/** Groups failures by their error and the place in the code that threw it. */
@Injectable()
export class Failures {
  constructor(
    private readonly database: OwnDatabase,
    private readonly receivers: ReceiverFinder,
    private readonly names: ReceiverNames,
  ) {}

  /**
   * Returns the groups of failures that match the filter, the largest first.
   *
   * @param isOwnFirst puts the application's failures before the larger groups of its customers' receivers
   */
  async groups(filter: FailureFilter, isOwnFirst = false): Promise<FailureGroup[]> {
    refuseUnknownKeys(filter, ['channel', 'lane', 'limit', 'details']);
    const requestedChannel = optionalText(filter.channel, 'channel');
    if (optionalText(filter.lane, 'lane') !== null && requestedChannel === null) {
      throw new InvalidRequestError('channel', 'must be given with a lane');
    }
    const { lane: resolvedLane } = await this.receivers.withResolvedLane(filter);
    const values = {
      channel: requestedChannel,
      lane: resolvedLane ?? null,
      limit: checkLimit(filter.limit, 50, 1_000),
      withDetails: optionalFlag(filter.details, 'details'),
      isOwnFirst,
    };
    const rows: FailureRow[] = await this.database.rows(
      failuresSql(resolvedLane !== undefined, requestedChannel === handlersChannel),
      values,
    );
    const names = await this.names.of(rows);
    return rows.map(({ channel, lane, details, ...group }) => ({
      receiver: names.named({ channel, lane }),
      ...group,
      ...details,
      conditions: {
        channel,
        ...(resolvedLane !== undefined && { lane: resolvedLane }),
        error: group.error,
        place: group.place ?? noPlace,
      },
    }));
  }
}
