import { Injectable } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import { BatchLoader } from '../../database/connections/batch-loader';
import { WorkerDatabase } from '../../database/connections/worker-database';
import type { Attempt, Delivery } from '../../core/delivery/delivery';
import { toArrayLiteral, type Claim } from '../../core/delivery/row';
import { InvalidRequestError } from '../../core/errors';
import { maxPayloadBytes } from '../../recording/record/check-draft';
import { strictJson } from '../../recording/record/strict-json';
import { callOf, deliveriesOfCall, endOfAttempt } from '../send/running-attempt';
import { AttemptOutput } from './attempt-output';
import { type OutputWriteResult, storeOutputsSql } from './output.sql';

/**
 * When a handler's output is stored. It is `never` for messages of the inbox, which are encrypted while outputs are
 * not, and `never_in_batch` for a handler with `batchSize`.
 */
export type OutputMode = 'at_once' | 'with_success' | 'never' | 'never_in_batch';

/** An output to store, with the claim whose token the row must still have. */
interface OutputWrite {
  readonly claim: Claim;
  readonly json: string;
}

/** The state that `setOutput` keeps for one attempt of a handler. */
interface OutputState {
  readonly mode: OutputMode;
  readonly writes: BatchLoader<OutputWrite, OutputWriteResult>;
  /** The running attempt; undefined once the handler has returned. */
  attempt: Attempt | undefined;
  output?: AttemptOutput;
  /** Whether a refused call of `setOutput` has been logged for this attempt. */
  hasWarned?: true;
}

/**
 * The output state of each attempt, by the delivery object that its handler got. Each claim has its own object, so a
 * handler that has lost its claim can't write with the token of the next one.
 */
const outputStates = new WeakMap<Delivery, OutputState>();

/**
 * Stores what handlers pass to `setOutput`. All attempts share one statement at a time, so the other connections stay
 * free for claims.
 */
@Injectable()
export class Outputs {
  /** Combines the outputs of all running attempts into one statement at a time. */
  private readonly writes: BatchLoader<OutputWrite, OutputWriteResult>;

  constructor(database: WorkerDatabase) {
    this.writes = new BatchLoader(async (writes) => {
      const ids = toArrayLiteral(writes.map(({ claim }) => claim.delivery.id));
      const tokens = toArrayLiteral(writes.map(({ claim }) => claim.token));
      const values = { ids, tokens, outputs: writes.map(({ json }) => json) };
      const rows: { answer: OutputWriteResult }[] = await database.query('deliveries_outputs', storeOutputsSql, values);
      return rows.map(({ answer }) => answer);
    });
  }

  /** Accepts outputs for the delivery until {@link close}. */
  open(delivery: Delivery, attempt: Attempt, mode: OutputMode): void {
    const state = { mode, writes: this.writes, attempt };
    for (const each of deliveriesOfCall(delivery, attempt)) outputStates.set(each, state);
  }

  /**
   * Stops accepting outputs for the delivery, because its handler has returned.
   *
   * @returns a promise if the last output is not stored yet. The outcome must wait for it, because writing the outcome
   *   clears the claim token
   */
  close(delivery: Delivery): Promise<void> | undefined {
    const state = outputStates.get(delivery)!;
    state.attempt = undefined;
    return state.output?.writing;
  }
}

/** Validates and stores the output of a running handler. This implements `DeliveryOperations.setOutput`. */
export function setOutput(delivery: Delivery, value: unknown): Promise<void> {
  const state = outputStates.get(delivery);
  try {
    if (!state) {
      const wrong = typeof delivery === 'string' ? 'its id. Write setOutput(delivery, …)' : 'a copy';
      return refuse('delivery', `must be the object that a handler got in its second parameter, not ${wrong}`);
    }
    if (state.mode === 'never') {
      return refuse('delivery', 'must not be a message of the inbox, because outputs are not encrypted');
    }
    if (state.mode === 'never_in_batch') {
      return refuse('delivery', 'must not belong to a handler with batchSize, because a batch stores no outputs');
    }
    return storeOutput(state, strictJson(value, 'output', outputJsonRules));
  } catch (error) {
    warnOnce(state, delivery, error);
    const refused = Promise.reject(error);
    // A call that is not awaited must not end the process.
    refused.catch(() => undefined);
    return refused;
  }
}

/**
 * Writes an output now, or keeps it for the statement that stores the success. A call after the handler has returned is
 * ignored.
 */
function storeOutput(state: OutputState, json: string): Promise<void> {
  const { attempt, mode, writes } = state;
  if (!attempt) return Promise.resolve();
  const call = callOf(attempt)!;
  if (mode === 'with_success') {
    call.output = json;
    return Promise.resolve();
  }
  if (!state.output) {
    const claim = call.first;
    const output = new AttemptOutput(claim.delivery.id, async (newest) => {
      const result = await writes.load({ claim, json: newest });
      if (result === 'gone') call.lease.lose();
      return result;
    });
    void endOfAttempt(attempt).then(() => output.stop());
    state.output = output;
  }
  return state.output.set(json);
}

/** Throws the error for an invalid argument of `setOutput`. */
function refuse(path: string, rule: string): never {
  throw new InvalidRequestError(path, rule);
}

/** The size limit and the errors with which `strictJson` serialises an output. */
const outputJsonRules = {
  limit: maxPayloadBytes,
  refuse,
  tooLarge: (size: number | 'more') =>
    refuse('output', `must be at most ${maxPayloadBytes} bytes of JSON; got ${size}`),
  mayLeaveOut: true,
  isJsonb: true,
};

/** The state for all calls of `setOutput` with an unknown delivery, so that they log only one warning together. */
const unknownDeliveryState: Pick<OutputState, 'hasWarned'> = {};

/**
 * Logs the first refused `setOutput` of an attempt, because the caller may never see the error. The line leaves out the
 * error's path, which contains keys of the output.
 */
function warnOnce(state = unknownDeliveryState, delivery: Delivery, error: unknown): void {
  if (state.hasWarned) return;
  state.hasWarned = true;
  let problem = 'a getter or toJSON of the value has thrown';
  if (error instanceof InvalidRequestError) {
    problem = `${error.path === 'delivery' ? 'the delivery' : 'the value'} ${error.rule}`;
  }
  const deliverySuffix = state === unknownDeliveryState ? '' : ` for delivery ${delivery.id}`;
  new DeliveriesLogger().warn(`setOutput stored nothing${deliverySuffix}: ${problem}.`);
}
