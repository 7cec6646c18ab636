import { userInfo } from 'node:os';
import {
  conditionNames,
  conditionTexts,
  type DeliveryConditions,
  readConditions as readFields,
  type BeginOptions,
  optionalDelay,
} from '../../../operations/src';
import { type Flags, parsedByService } from './flags';

export const jsonFlag = { '--json': 'print JSON instead of text' };
export const actorFlag = { '--actor <name>': 'your name for the audit trail; default: the user of the shell' };
export const dryRunFlag = { '--dry-run': 'only count them' };
export const overFlag = { '--over <duration>': 'spread all that match over this long, such as 10m, in the background' };

/** The flags that select deliveries. Their type only serves `Flags`, so it spells them like the conditions. */
export const conditionFlags = Object.fromEntries(
  conditionNames.map((name) => {
    const { description, value, example, choices } = conditionTexts[name];
    const flag = name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
    const forExample = example === undefined ? '' : `, such as ${example}`;
    const examples = choices ? `: ${choices.join(', ')}` : forExample;
    return [`--${flag} <${value}>`, description + examples];
  }),
) as Record<`--${keyof DeliveryConditions} <value>`, string>;

/** The flags that a bulk operation or a replay respects, if its command has them. */
export interface BulkFlags extends Flags<typeof jsonFlag & typeof actorFlag & typeof dryRunFlag & typeof overFlag> {
  readonly startIn?: string;
}

/**
 * Validates the flags that select deliveries, and returns them as conditions.
 *
 * @throws InvalidRequestError
 */
export const readConditions = (flags: Flags<typeof conditionFlags>): DeliveryConditions =>
  readFields(Object.fromEntries(conditionNames.map((name) => [name, flags[name]])), { keepEmpty: true });

/** The user for the audit trail: `--actor`, or else the operating system's user. */
export function actorName({ actor }: Flags<typeof actorFlag>): string {
  return actor ?? systemUser();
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
export function checkDryRun({ dryRun, over, startIn }: BulkFlags): void {
  if (!dryRun) return;
  optionalDelay(over, 'over');
  optionalDelay(startIn, 'startIn');
}

/** Returns `--over` as an option of a bulk operation, if it was passed. */
export const readOverOption = ({ over }: BulkFlags): Partial<BeginOptions> =>
  over === undefined ? {} : { over: parsedByService(over) };
