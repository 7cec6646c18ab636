import { setTimeout as sleep } from 'node:timers/promises';
import { hasHandlers, deliveriesInWords } from '../../../queue/src';
import {
  type BeginOptions,
  type CappedCount,
  type DeliveryConditions,
  DeliveryOperations,
  groupsText,
  type Operation,
  type OperationKind,
  type OperationPreview,
} from '../../../operations/src';
import { cappedCountText, exitCodes, print, printJson, printLines, printNote } from '../output';
import { printExpiryNote } from '../expiry-note';
import { operationText } from '../operation-text';
import { actorName, checkDryRun, type BulkFlags } from './shared-flags';
import { OperationsCommand } from './operations-command';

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
    flags: BulkFlags,
    given: Partial<BeginOptions>,
  ): Promise<void> {
    checkDryRun(flags);
    const operations = await this.operations();
    const steps: { kind: OperationKind; result: Operation | OperationPreview }[] = [];
    const namesGroups = !flags.json && maySelectSeveralGroups(conditions);
    const warnsOfExpiry = !flags.json && !given.restartAgeBehind;
    for (const kind of kinds) {
      const notes = { namesGroups, warnsOfExpiry: warnsOfExpiry && kind !== 'send' };
      if (!flags.dryRun) await this.announce(operations, kind, conditions, notes);
      const result = flags.dryRun
        ? this.withResponseTimeout(operations.preview(kind, conditions))
        : this.withResponseTimeout(
            operations.begin(kind, conditions, { actor: actorName(flags), ...given }),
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
      if (flags.json) json.push(result);
      else if (isSilent) continue;
      else if ('count' in result) printPreview(kind, result, namesGroups);
      else printLines(...operationText(result));
      if ('count' in result && warnsOfExpiry) printExpiryNote(result, { isDryRun: true });
    }
    if (flags.json) printJson(json.length === 1 ? json[0] : json);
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
export function printDryRun(operation: string, counted: CappedCount, { json }: BulkFlags): void {
  if (json) printJson(counted);
  else print(`It would ${operation} ${deliveriesInWords(cappedCountText(counted))}. Nothing was changed.\n`);
}
