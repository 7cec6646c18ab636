import { Injectable } from '@nestjs/common';
import { BatchLoader } from '../database/batch-loader';
import { WorkerDatabase } from '../database/worker-database';
import type { Attempt, Delivery } from '../delivery/delivery';
import { arrayOf, type Claim } from '../delivery/row';
import { InvalidRequestError } from '../errors';
import { DeliveriesLogger } from '../process/deliveries-logger';
import { Queue } from '../queue';
import { payloadLimit } from '../record/check-draft';
import { strictJson } from '../record/strict-json';
import { claimOfAttempt, endOfAttempt } from '../send/send';
import { AttemptOutput } from './attempt-output';
import { type OutputAnswer, storeOutputsSql } from './output.sql';

/** When a handler's output is stored. Never for messages of the inbox, which are sealed. */
export type OutputMode = 'at_once' | 'with_success' | 'never';

interface Write {
  readonly claim: Claim;
  readonly json: string;
}

interface Run {
  readonly mode: OutputMode;
  readonly writes: BatchLoader<Write, OutputAnswer>;
  /** Undefined once the handler has returned. */
  attempt: Attempt | undefined;
  output?: AttemptOutput;
  hasWarned?: true;
}

/**
 * Each claim has its own object for the delivery, so a handler that has lost its claim can't write with the token of
 * the next one.
 */
const runs = new WeakMap<Delivery, Run>();

/**
 * Stores what handlers pass to `setOutput`. All attempts share one statement at a time, so the other connections stay
 * free for claims.
 */
@Injectable()
export class Outputs {
  private readonly writes: BatchLoader<Write, OutputAnswer>;

  constructor({ schema }: Queue, database: WorkerDatabase) {
    const text = storeOutputsSql(schema);
    this.writes = new BatchLoader(async (writes) => {
      const ids = arrayOf(writes.map(({ claim }) => claim.delivery.id));
      const tokens = arrayOf(writes.map(({ claim }) => claim.token));
      const values = [ids, tokens, writes.map(({ json }) => json)];
      const rows = await database.query<{ answer: OutputAnswer }>('deliveries_outputs', text, values);
      return rows.map(({ answer }) => answer);
    });
  }

  /** Accepts outputs for the delivery until {@link close}. */
  open(delivery: Delivery, attempt: Attempt, mode: OutputMode): void {
    runs.set(delivery, { mode, writes: this.writes, attempt });
  }

  /**
   * @returns a promise if the last output is not stored yet. The outcome must wait for it, because that clears the
   *   token
   */
  close(delivery: Delivery): Promise<void> | undefined {
    const run = runs.get(delivery)!;
    run.attempt = undefined;
    return run.output?.writing;
  }
}

/** See `DeliveryOperations.setOutput`. */
export function setOutput(delivery: Delivery, value: unknown): Promise<void> {
  const run = runs.get(delivery);
  try {
    if (!run) {
      const wrong = typeof delivery === 'string' ? 'its id. Write setOutput(delivery, …)' : 'a copy';
      return refuse('delivery', `must be the object that a handler got in its second parameter, not ${wrong}`);
    }
    if (run.mode === 'never') {
      return refuse('delivery', 'must not be a message of the inbox, because outputs are not encrypted');
    }
    return store(run, strictJson(value, 'output', jsonRules));
  } catch (error) {
    warnOnce(run, delivery, error);
    const refused = Promise.reject(error);
    // A call that is not awaited must not end the process.
    refused.catch(() => undefined);
    return refused;
  }
}

function store(run: Run, json: string): Promise<void> {
  const { attempt, mode, writes } = run;
  if (!attempt) return Promise.resolve();
  const claim = claimOfAttempt(attempt);
  if (mode === 'with_success') {
    claim.output = json;
    return Promise.resolve();
  }
  if (!run.output) {
    const output = new AttemptOutput(claim.delivery.id, (newest) => writes.load({ claim, json: newest }));
    void endOfAttempt(attempt).then(() => output.stop());
    run.output = output;
  }
  return run.output.set(json);
}

function refuse(path: string, rule: string): never {
  throw new InvalidRequestError(path, rule);
}

const jsonRules = {
  limit: payloadLimit,
  refuse,
  tooLarge: (size: number | 'more') => refuse('output', `must be at most ${payloadLimit} bytes of JSON; got ${size}`),
  mayLeaveOut: true,
  isJsonb: true,
};

/** Stands in for the run of all calls without one. */
const unknownRun: Pick<Run, 'hasWarned'> = {};

/** The caller may never see the error. The log leaves out its path, which has keys of the output. */
function warnOnce(run = unknownRun, delivery: Delivery, error: unknown): void {
  if (run.hasWarned) return;
  run.hasWarned = true;
  const problem =
    error instanceof InvalidRequestError
      ? `${error.path === 'delivery' ? 'the delivery' : 'the value'} ${error.rule}`
      : 'a getter or toJSON of the value has thrown';
  const which = run === unknownRun ? '' : ` for delivery ${delivery.id}`;
  new DeliveriesLogger().warn(`setOutput stored nothing${which}: ${problem}.`);
}
