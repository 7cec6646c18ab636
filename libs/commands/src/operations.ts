import { setTimeout as sleep } from 'node:timers/promises';
import { Injectable, type Type } from '@nestjs/common';
import { ModuleRef } from '@nestjs/core';
import type { Command } from 'commander';
import {
  DatabaseUnreachableError,
  DeliveriesOptionsError,
  deliveriesToken,
  DeliveryCleaner,
  hasHandlers,
  InvalidRequestError,
  cleanUpInWords,
  QueueSchema,
  deliveriesInWords,
} from '../../queue/src';
import {
  type BeginOptions,
  type CappedCount,
  type DeliveryConditions,
  DeliveryOperations,
  groupsText,
  type Operation,
  type OperationKind,
  type OperationPreview,
  optionalDelay,
  type PauseTarget,
  read,
} from '../../operations/src';
import { DeliveriesCommand, type OneArgument } from './command';
import { addSpreadOver, retrySpreadOver, withBulkReport } from './deprecated';
import { countText, exitCodes, print, printJson, printLines, printNote } from './output';
import { describeExpiryBehind, printExpiryNote } from './expiry-note';
import { explainMissingRight } from './missing-right';
import { operationText } from './operation-text';
import { actorName, actorOption, addConditions, readConditions } from './command-options';
import { matchChoice, didYouMean, cleanPasted, parseUuid } from '../../options/src';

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
  constructor(private readonly modules: ModuleRef) {
    super();
  }

  /** Registers the command, with the option `--json` and the exit codes in its help. */
  override addTo(program: Command): void {
    super.addTo(program);
    this.command.option('--json', 'print JSON instead of text');
    this.command.addHelpText('after', '\nExit codes: 0 success; 1 failed or rejected; 2 wrong usage.');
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

/** How often a command polls the progress of a bulk operation. */
const progressIntervalMs = 200;
/** How long a command waits for a bulk operation to begin, which stores the ids of all matching deliveries. */
const beginTimeoutMs = 60_000;

/** Base class of the commands that change all deliveries that match. */
export abstract class BulkOperationCommand extends OperationsCommand {
  /** Begins an operation of each kind, and prints their results. With several kinds, the JSON is a list. */
  protected async runBulkOperations(
    kinds: readonly OperationKind[],
    conditions: DeliveryConditions,
    options: Record<string, unknown>,
    given: Partial<BeginOptions>,
  ): Promise<void> {
    checkDryRun(options);
    const operations = await this.operations();
    const steps: { kind: OperationKind; result: Operation | OperationPreview }[] = [];
    const namesGroups = !options.json && maySelectSeveralGroups(conditions);
    const warnsOfExpiry = !options.json && !given.restartAgeBehind;
    for (const kind of kinds) {
      const notes = { namesGroups, warnsOfExpiry: warnsOfExpiry && kind !== 'send' };
      if (!options.dryRun) await this.announce(operations, kind, conditions, notes);
      const result = options.dryRun
        ? this.withResponseTimeout(operations.preview(kind, conditions))
        : this.withResponseTimeout(
            operations.begin(kind, conditions, { actor: actorName(options), ...given }),
            beginTimeoutMs,
          );
      steps.push({ kind, result: await result });
    }
    const sizes = steps.map(({ result }) => ('count' in result ? result.count : result.expected));
    const isEmpty = sizes.every((size) => size === 0);
    const warning = steps[0]?.result.warning;
    if (isEmpty && warning !== undefined) printNote(warning);
    const json: object[] = [];
    for (const [index, { kind, result: begun }] of steps.entries()) {
      // This process works on the operation while it waits, but it doesn't stay for one that is spread or delayed.
      const isAwaited = !('count' in begun) && !given.over && !given.startIn;
      const result = isAwaited ? await this.waitForEnd(operations, begun) : begun;
      if ('gaveUp' in result && result.gaveUp.length > 0) process.exitCode = exitCodes.failed;
      // Kinds without a match are not printed, except for the last one if nothing matches at all.
      const isSilent = isEmpty ? index < kinds.length - 1 : sizes[index] === 0;
      if (options.json) json.push('count' in result ? result : withBulkReport(result));
      else if (isSilent) continue;
      else if ('count' in result) printPreview(kind, result, namesGroups);
      else printLines(...operationText(result));
      if ('count' in result && warnsOfExpiry) printExpiryNote(result, { isDryRun: true });
    }
    if (options.json) printJson(json.length === 1 ? json[0] : json);
  }

  /** Says what an operation is about to change, and what then expires. A failed count must not keep it from running. */
  private async announce(
    operations: DeliveryOperations,
    kind: OperationKind,
    conditions: DeliveryConditions,
    { namesGroups, warnsOfExpiry }: { namesGroups: boolean; warnsOfExpiry: boolean },
  ): Promise<void> {
    if (!namesGroups && !warnsOfExpiry) return;
    const preview = await this.withResponseTimeout(operations.preview(kind, conditions)).catch(() => undefined);
    if (!preview) return;
    const groups = namesGroups && groupsText(preview);
    if (groups) printNote(`About to ${kind} ${groups}.`);
    if (warnsOfExpiry) printExpiryNote(preview, { isDryRun: false });
  }

  /** Polls a bulk operation until it has ended, and shows its progress in a terminal. */
  private async waitForEnd(operations: DeliveryOperations, operation: Operation): Promise<Operation> {
    while (operation.endedAt === null) {
      await sleep(progressIntervalMs);
      operation = await this.withResponseTimeout(operations.operation(operation.id));
      if (process.stderr.isTTY) process.stderr.write(`${operation.done} of ${operation.expected} ...\n`);
    }
    return operation;
  }
}

/** Base class of `retry` and `cancel`, for one delivery by id or all that match. */
abstract class RetryOrCancelCommand extends BulkOperationCommand {
  /** The kind of change that this command makes. */
  protected abstract readonly operation: 'retry' | 'cancel';

  /** Changes one delivery, and describes the result. */
  protected abstract changeOne(
    operations: DeliveryOperations,
    id: string,
    actor: string,
    options: Record<string, unknown>,
  ): Promise<{ done: object; words: string }>;

  /** Returns the options with which this command begins a bulk operation, from its flags. */
  protected abstract bulkOptions(options: Record<string, unknown>): Partial<BeginOptions>;

  protected override addOptions(command: Command): void {
    addConditions(command);
    command.option('--restart-age-behind', 'also restart the age of later deliveries with the same ordering key');
    command.option(...dryRunOption);
    command.option(...actorOption);
  }

  protected async perform([id]: string[], options: Record<string, unknown>): Promise<void> {
    const conditions = readConditions(options);
    const many = Object.keys(conditions).length > 0;
    if (many === (id !== undefined)) {
      throw new InvalidRequestError('id', `must be given, or options that select the deliveries to ${this.operation}`);
    }
    const bulkFlag = findBulkOnlyFlag(options);
    if (id !== undefined && bulkFlag) throw new InvalidRequestError(bulkFlag, 'can only be used without an id');
    const operations = await this.operations();
    if (id === undefined) return this.changeMatching(operations, conditions, options);
    // The count only serves a note, so its failure must not keep the change from running.
    const expiry =
      !options.json &&
      !options.restartAgeBehind &&
      (await this.withResponseTimeout(describeExpiryBehind(operations, this.operation, id)).catch(() => undefined));
    const { done, words } = await this.withResponseTimeout(this.changeOne(operations, id, actorName(options), options));
    if (options.json) printJson({ id: parseUuid(id), ...done });
    else printLines(words);
    if (expiry) printNote(expiry);
  }

  /** Retries or cancels all deliveries that match the conditions. */
  private async changeMatching(
    operations: DeliveryOperations,
    conditions: DeliveryConditions,
    options: Record<string, unknown>,
  ): Promise<void> {
    if (this.operation === 'retry' && conditions.state) {
      throw new InvalidRequestError('state', 'selects pending deliveries, which need no retry. Use send-now --all');
    }
    if (options.spreadOver !== undefined && !options.dryRun) {
      if (options.waiting) throw new InvalidRequestError('waiting', 'needs --over instead of --spread-over');
      return retrySpreadOver(operations, conditions, actorName(options), options);
    }
    const given = this.bulkOptions(options);
    if (options.waiting) {
      if (conditions.status) throw new InvalidRequestError('waiting', 'and --status cannot be combined');
      // Waiting ones first, since retried ones would match again.
      return this.runBulkOperations(['send', this.operation], conditions, options, given);
    }
    const mayMiss = this.operation === 'retry' && !conditions.status && !options.json;
    // The count only serves a hint, so its failure must not keep the retry from running.
    const waiting =
      mayMiss && (await this.withResponseTimeout(operations.preview('send', conditions)).catch(() => undefined));
    await this.runBulkOperations([this.operation], conditions, options, given);
    if (waiting && waiting.count > 0) {
      printLines(
        countText(waiting) === '1'
          ? '1 delivery waits for its next attempt. Add --waiting to send it now.'
          : `${countText(waiting)} deliveries wait for their next attempt. Add --waiting to send them now.`,
      );
    }
  }
}

/** Returns the name of the first flag that was passed and that makes no sense for a single delivery. */
function findBulkOnlyFlag({ dryRun, waiting, startIn }: Record<string, unknown>): string | undefined {
  if (dryRun) return 'dry-run';
  if (waiting) return 'waiting';
  return startIn ? 'start-in' : undefined;
}

/** Whether conditions can select deliveries of handlers or channels that the user has not named. */
const maySelectSeveralGroups = ({ handler, channel, lane, ids }: DeliveryConditions): boolean =>
  (handler ?? lane ?? ids) === undefined && (channel === undefined || hasHandlers(channel));

/** Prints the text of a bulk operation's dry run. */
function printPreview(kind: OperationKind, preview: OperationPreview, namesGroups: boolean): void {
  printDryRun(kind, preview, {});
  const groups = namesGroups && groupsText(preview);
  if (groups) printLines(`They are ${groups}.`);
}

/** Prints how many deliveries a command would change without `--dry-run`. */
function printDryRun(operation: string, counted: CappedCount, { json }: Record<string, unknown>): void {
  if (json) printJson(counted);
  else print(`It would ${operation} ${deliveriesInWords(countText(counted))}. Nothing was changed.\n`);
}

/**
 * Validates the duration flags of a dry run. A preview doesn't use them, but must not approve a command that would then
 * be refused.
 *
 * @throws InvalidRequestError
 */
export function checkDryRun({ dryRun, over, startIn, spreadOver }: Record<string, unknown>): void {
  if (!dryRun) return;
  optionalDelay(over, 'over');
  optionalDelay(startIn, 'startIn');
  if (spreadOver !== undefined) read.duration(spreadOver, 'spreadOver');
}

/** The flag and help text of `--dry-run`. */
export const dryRunOption = ['--dry-run', 'only count them'] as const;
/** The flag and help text of `--over`, which spreads a bulk operation over time. */
export const overOption = [
  '--over <duration>',
  'spread all that match over this long, such as 10m, in the background',
] as const;
/** Returns `--over` as an option of a bulk operation, if it was passed. */
export const readOverOption = ({ over }: Record<string, unknown>): Partial<BeginOptions> =>
  over === undefined ? {} : { over: over as never };

/** `cancel`: cancels deliveries. */
export class CancelCommand extends RetryOrCancelCommand {
  protected readonly usage = 'cancel [id]';
  protected readonly description = 'Cancel a pending or failed delivery, or all that match';

  protected readonly operation = 'cancel';

  protected override addOptions(command: Command): void {
    super.addOptions(command);
    command.option('--start-in <duration>', 'wait this long, such as 1m, during which operations --stop undoes it');
  }

  protected async changeOne(
    operations: DeliveryOperations,
    id: string,
    actor: string,
    options: Record<string, unknown>,
  ): Promise<{ done: object; words: string }> {
    const done = await operations.cancel(id, { actor, restartAgeBehind: options.restartAgeBehind === true });
    const restarted = done.restartedBehind
      ? ` Restarted the age of ${deliveriesInWords(done.restartedBehind)} behind it.`
      : '';
    const words = `Cancelled: it was ${done.was}.${restarted}`;
    if (!done.wasInFlight) return { done, words };
    const { channel } = await operations.show(id);
    return {
      done,
      words: `${words} It was ${hasHandlers(channel) ? 'running and may still finish' : 'being sent and may still arrive'}.`,
    };
  }

  protected bulkOptions({ startIn = 0, restartAgeBehind }: Record<string, unknown>): Partial<BeginOptions> {
    return { startIn: startIn as never, restartAgeBehind: restartAgeBehind === true };
  }
}

/** `retry`: retries failed deliveries. */
export class RetryCommand extends RetryOrCancelCommand {
  protected readonly usage = 'retry [id]';
  protected readonly description = 'Retry a failed delivery, or all that match';

  protected readonly operation = 'retry';

  protected override addOptions(command: Command): void {
    super.addOptions(command);
    command.option('--waiting', 'also send those that match and wait for their next attempt');
    command.option(...overOption);
    addSpreadOver(command);
  }

  protected async changeOne(
    operations: DeliveryOperations,
    id: string,
    actor: string,
    options: Record<string, unknown>,
  ): Promise<{ done: object; words: string }> {
    const done = await operations.retry(id, { actor, restartAgeBehind: options.restartAgeBehind === true });
    return { done, words: `Retried: due ${done.dueAt.toISOString()}.` };
  }

  protected bulkOptions(options: Record<string, unknown>): Partial<BeginOptions> {
    return { ...readOverOption(options), restartAgeBehind: options.restartAgeBehind === true };
  }
}

/** `clean-up`: runs one clean-up pass. */
export class CleanUpCommand extends OperationsCommand {
  protected readonly usage = 'clean-up';
  protected readonly description = 'Delete what is past its retention';
  override readonly needsChannels = true;

  protected async perform(_args: string[], options: Record<string, unknown>): Promise<void> {
    const cleaner = await this.cleaner();
    // No timeout for the whole pass: each of its statements has one.
    const report = await cleaner.runOnce();
    if (options.json) printJson(report);
    else print(`${cleanUpInWords(report) || 'nothing to delete'}\n`);
    if (report.complete) return;
    process.stderr.write('deliveries: another process is already cleaning up.\n');
    process.exitCode = exitCodes.failed;
  }
}

/** `delete-channel`: deletes all deliveries of a removed channel. */
export class DeleteChannelCommand extends OperationsCommand {
  protected readonly usage = 'delete-channel <channel>';
  protected readonly description = 'Delete all deliveries of a channel whose class was removed';
  override readonly needsChannels = true;

  protected override addOptions(command: Command): void {
    command.option(...dryRunOption);
    command.option(...actorOption);
  }

  protected async perform([channel]: OneArgument, options: Record<string, unknown>): Promise<void> {
    const operations = await this.operations();
    if (options.dryRun) {
      return printDryRun('delete', await this.withResponseTimeout(operations.count({ channel })), options);
    }
    // No timeout: it deletes batch by batch until nothing is left.
    const deleted = await operations.deleteChannel(channel, { actor: actorName(options) });
    if (options.json) printJson({ deleted });
    else print(`Deleted ${deliveriesInWords(deleted)}.\n`);
  }
}
