import { type DeliveryOperations, expiryWarning, type WaitingBehind } from '../../operations/src';
import { printNote, shellQuoted } from './output';

/** Warns if a bulk retry or cancel lets later deliveries expire. The command never asks, because scripts run it. */
export function printExpiryNote(behind: WaitingBehind, { isDryRun }: { isDryRun: boolean }): void {
  const warning = expiryWarning(behind);
  const advice = isDryRun
    ? 'Add --restart-age-behind to prevent that.'
    : 'Then retry it with --restart-age-behind, which saves the others too.';
  if (warning) printNote(`${warning} ${advice}`);
}

/** Returns the warning for one delivery that is about to be retried or cancelled, if later ones would expire. */
export async function describeExpiryBehind(
  operations: DeliveryOperations,
  kind: 'retry' | 'cancel',
  givenId: string,
): Promise<string | undefined> {
  const { id, channel, orderingKey } = await operations.show(givenId);
  if (orderingKey === null) return undefined;
  const warning = expiryWarning(await operations.preview(kind, { ids: [id] }));
  const flags = `--channel ${shellQuoted(channel)} --ordering-key ${shellQuoted(orderingKey)}`;
  return warning && `${warning} Then free the key with: retry --restart-age-behind ${flags}`;
}
