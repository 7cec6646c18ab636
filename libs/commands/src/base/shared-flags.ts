import { userInfo } from 'node:os';
import type { Command } from 'commander';
import {
  conditionNames,
  conditionTexts,
  type DeliveryConditions,
  readConditions as readFields,
  type BeginOptions,
  optionalDelay,
  read,
} from '../../../operations/src';

/** The options of a command, as commander has parsed them. */
type ParsedOptions = Readonly<Record<string, unknown>>;

/** Adds the options that select deliveries. */
export function addConditions(command: Command): void {
  for (const name of conditionNames) {
    const { description, value, example, choices } = conditionTexts[name];
    const flag = name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
    const forExample = example === undefined ? '' : `, such as ${example}`;
    const examples = choices ? `: ${choices.join(', ')}` : forExample;
    command.option(`--${flag} <${value}>`, description + examples);
  }
}

/**
 * Validates the options that select deliveries, and returns them as conditions.
 *
 * @throws InvalidRequestError
 */
export const readConditions = (options: ParsedOptions): DeliveryConditions =>
  readFields(Object.fromEntries(conditionNames.map((name) => [name, options[name]])), { keepEmpty: true });

/** The flag and help text of `--actor`, for commands that change something. */
export const actorOption = ['--actor <name>', 'your name for the audit trail; default: the user of the shell'] as const;

/** The user for the audit trail: `--actor`, or else the operating system's user. */
export function actorName({ actor }: ParsedOptions): string {
  return typeof actor === 'string' ? actor : systemUser();
}

/** Returns the name of the operating system's user who runs this process. */
function systemUser(): string {
  try {
    return userInfo().username;
  } catch {
    // In a container, the user id may have no name.
    return process.env.USER || `user id ${process.getuid?.() ?? 'unknown'}`;
  }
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
