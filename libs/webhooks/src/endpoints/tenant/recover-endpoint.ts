import type { MissedFilter } from './missed-messages';
import { emptyRecovery, type Recovery, type RecoveryOptions } from './recoveries';
import { idempotentCallDigest } from './repeats';
import type { TenantScope } from './tenant-scope';

/**
 * Starts the recovery of a tenant's endpoint, once for each idempotency key, and returns its progress.
 *
 * @param shown narrows the recovery to what a list has shown
 */
export async function recoverEndpoint(
  scope: TenantScope,
  endpointId: string,
  options: RecoveryOptions,
  shown: Pick<MissedFilter, 'state' | 'asOf'>,
): Promise<Recovery> {
  const { tenant } = scope;
  const { filteredBacklog, recoveries, repeats, turns } = scope.parts;
  const { row, content } = await scope.checkAndTakePermit('resends', () => scope.requireEnabled(endpointId));
  let begun: Recovery | undefined;
  await repeats.runOnce(tenant, idempotentCallDigest(options, tenant, 'recover', row.id), async () => {
    begun = await turns.run(tenant, async () => {
      if (content) await filteredBacklog.discard({ ...row, ...content });
      return recoveries.begin(row, { ...options, state: shown.state, asOf: shown.asOf });
    });
  });
  return begun ?? (await scope.runExclusive(() => recoveries.progress(row))) ?? emptyRecovery();
}
