import type { FailureGroup } from '../../../operations/src';
import { OperationsCommand } from '../base/operations-command';
import { print, printJson, printLines, printStack, shellQuoted } from '../output';
import { type Flags, parsedByService } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

const failuresFlags = {
  '--channel <name>': 'only of this channel',
  '--lane <lane>': 'only of this lane, or the handler or receiver with this name',
  '--limit <number>': 'maximum number of groups, up to 1000; default: 50',
  '--payload': 'include messages and stacks, which can contain secrets',
  ...jsonFlag,
};

/** `failures`: groups what has failed or is being retried. */
export class FailuresCommand extends OperationsCommand {
  protected readonly usage = 'failures';
  protected readonly description = 'Group what has failed or is being retried, by error and place';
  protected readonly flags = failuresFlags;

  protected async perform(_args: string[], flags: Flags<typeof failuresFlags>): Promise<void> {
    const { channel, lane, limit } = flags;
    const operations = await this.operations();
    const target = await this.withChannel({ channel, lane });
    const groups = await this.withResponseTimeout(
      operations.failures({ ...target, limit: parsedByService(limit), details: flags.payload === true }),
    );
    if (groups.length === 0) await this.suggestChannel(operations, channel);
    if (flags.json) return printJson(groups);
    if (groups.length === 0) return print('No delivery has failed or is being retried.\n');
    groups.forEach((group, at) => {
      if (at > 0) print('\n');
      printLines(...failureGroupLines(group));
      printLines(...exampleLines(group));
      if (group.stack !== undefined) printStack(group.stack);
    });
  }
}

/**
 * Returns the line that gives the status of a failure group's newest attempt. It is marked as an example, because the
 * others may have another status or message.
 */
function exampleLines({ retrying, failed, statusCode, stack }: FailureGroup): string[] {
  const status = statusCode === undefined ? '' : ` status ${statusCode}`;
  if (retrying + failed === 1) return status ? [` ${status}`] : [];
  return status || stack !== undefined ? [`  For example, the latest:${status}`] : [];
}

/** Formats a group of failures: the error, its counts, and the commands that show and retry it. */
function failureGroupLines(group: FailureGroup): string[] {
  const { receiver, error, place, retrying, failed, capped, lastAt, deliveryId, conditions } = group;
  const count = (value: number): string => `${value}${capped && value > 0 ? '+' : ''}`;
  const flags = Object.entries(conditions).map(([name, value]) => `--${name} ${shellQuoted(String(value))}`);
  return [
    place === null ? error : `${error} in ${place}`,
    `  ${receiver.name}: ${count(retrying)} being retried, ${count(failed)} failed${lastAt ? `, last at ${lastAt.toISOString()}` : ''}`,
    `  show ${deliveryId}`,
    `  retry --waiting ${failed > 0 ? '--restart-age-behind ' : ''}${flags.join(' ')}`,
  ];
}
