import { Injectable, type Type } from '@nestjs/common';
import { ModuleRef } from '@nestjs/core';
import {
  DatabaseUnreachableError,
  DeliveriesOptionsError,
  deliveriesToken,
  DeliveryCleaner,
  InvalidRequestError,
  QueueSchema,
} from '../../../queue/src';
import { type DeliveryConditions, DeliveryOperations, type PauseTarget } from '../../../operations/src';
import { DeliveriesCommand } from './command';
import { printNote } from '../output';
import { explainMissingRight } from '../missing-right';
import { matchChoice, didYouMean, cleanPasted } from '../../../options/src';

/** Provides the name of the `DeliveriesModule` that the commands use; `undefined` for the unnamed one. */
export const commandModuleToken = Symbol('nest-deliveries commands: module');

/**
 * How long a command waits for PostgreSQL to respond. The server cancels reads after 3 s, but a frozen connection never
 * reports that.
 */
const responseTimeoutMs = 6_000;

/**
 * Finds a provider of the `DeliveriesModule` that the commands work on.
 *
 * @throws DeliveriesOptionsError if it is missing
 */
export function findProvider<T>(modules: ModuleRef, type: Type<T>): T {
  const name = modules.get<string | undefined>(commandModuleToken, { strict: false });
  try {
    return modules.get<T>(deliveriesToken(type, name), { strict: false });
  } catch {
    const module = name === undefined ? 'DeliveriesModule' : `the DeliveriesModule named "${name}"`;
    throw new DeliveriesOptionsError(
      `Commands need ${module} and its channels. Import them next to DeliveriesCommandModule.`,
    );
  }
}

/** Base class of the commands that work on deliveries. */
@Injectable()
export abstract class OperationsCommand extends DeliveriesCommand {
  protected readonly helpFooter = 'Exit codes: 0 success; 1 failed or rejected; 2 wrong usage.';

  constructor(private readonly modules: ModuleRef) {
    super();
  }

  /** Adds the role and advice to PostgreSQL's "permission denied". */
  protected override explainError(error: unknown): Promise<unknown> {
    const advice =
      'Use the role of your workers, or run "npx nest-deliveries doctor", which prints the missing GRANT statements.';
    return explainMissingRight(error, () => findProvider(this.modules, QueueSchema), advice);
  }

  /** Returns the `DeliveryOperations` service, after checking that the schema is up to date. */
  protected operations(): Promise<DeliveryOperations> {
    return this.checkedProvider(DeliveryOperations);
  }

  /** Returns the `DeliveryCleaner` service, after checking that the schema is up to date. */
  protected cleaner(): Promise<DeliveryCleaner> {
    return this.checkedProvider(DeliveryCleaner);
  }

  /**
   * Prints a "did you mean" note if an empty result may be due to a misspelled channel. An unknown channel is not an
   * error, because another application may have it.
   */
  protected async suggestChannel(operations: DeliveryOperations, channel: string | undefined): Promise<void> {
    if (channel === undefined) return;
    const known = (await this.withResponseTimeout(operations.channelStates())).map((state) => state.channel);
    const suggestion = matchChoice(channel, known) === undefined && didYouMean(channel, known);
    if (suggestion) printNote(`No channel "${channel}" is known${suggestion}.`);
  }

  /**
   * Prints notes if an empty result may be due to a misspelled channel or handler. An unknown handler is not an error,
   * because its deliveries can outlast the reports of its processes.
   */
  protected async suggestNames(
    operations: DeliveryOperations,
    { channel, handler }: DeliveryConditions,
  ): Promise<void> {
    await this.suggestChannel(operations, channel);
    if (handler === undefined) return;
    const known = (await this.withResponseTimeout(operations.processes())).flatMap(({ handlers }) =>
      handlers.map(({ name }) => name),
    );
    if (!known.includes(cleanPasted(handler))) {
      printNote(`No recent process has a handler "${handler}"${didYouMean(handler, known)}.`);
    }
  }

  /**
   * Adds the channel to a lane that was given without one.
   *
   * @throws InvalidRequestError unless exactly one channel has the lane
   */
  protected async withChannel(given: Partial<PauseTarget>): Promise<Partial<PauseTarget>> {
    const { lane } = given;
    if (lane === undefined || given.channel !== undefined) return given;
    const operations = await this.operations();
    const lists = (['pending', 'failed', undefined] as const).map((status) => operations.list({ lane, status }));
    const found = (await this.withResponseTimeout(Promise.all(lists))).flatMap(({ deliveries }) => deliveries);
    const channels = new Set(found.map(({ channel }) => channel));
    const [first] = found;
    if (first && channels.size === 1) return { channel: first.channel, lane: first.lane ?? lane };
    const reason = channels.size > 1 ? 'several channels have this lane' : 'no recent delivery has this lane';
    throw new InvalidRequestError('channel', `must be given, because ${reason}`);
  }

  /** Waits for a database call, and rejects if it takes too long. On a frozen connection, it would never settle. */
  protected async withResponseTimeout<T>(answer: Promise<T>, timeoutMs = responseTimeoutMs): Promise<T> {
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<never>((_, reject) => {
      const error = new DatabaseUnreachableError(`PostgreSQL did not respond within ${timeoutMs / 1_000} s.`);
      timer = setTimeout(() => reject(error), timeoutMs);
    });
    return Promise.race([answer, late]).finally(() => clearTimeout(timer));
  }

  /** Returns a provider of `DeliveriesModule`, after checking that the schema is up to date. */
  protected async checkedProvider<T>(type: Type<T>): Promise<T> {
    const schema = findProvider(this.modules, QueueSchema);
    // This is the command's first connection, so the database may have to wake up.
    await this.withResponseTimeout(schema.requireCurrent(), responseTimeoutMs + schema.wakeUpTimeMs);
    return findProvider(this.modules, type);
  }
}
