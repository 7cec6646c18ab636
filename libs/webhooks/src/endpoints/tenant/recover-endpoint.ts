import type { MissedFilter } from './missed-messages';
import { emptyRecovery, type Recovery, type RecoveryOptions } from './recoveries';
import { idempotentCallDigest } from './repeats';
import type { TenantScope } from './tenant-scope';

/**
 * Starts the recovery of a tenant's endpoint, once for each idempotency key, and returns its progress.
 *
 * Its last parameter has what the public options can't select, such as the time of a list.
 */
export async function recoverEndpoint(
  scope: TenantScope,
  endpointId: string,
  options: RecoveryOptions,
  { state, asOf, allWaiting = false }: Pick<MissedFilter, 'state' | 'asOf' | 'allWaiting'>,
): Promise<Recovery> {
  const { tenant } = scope;
  const { filteredBacklog, recoveries, repeats, turns } = scope.parts;
  const { row, content } = await scope.checkAndTakePermit('resends', () => scope.requireEnabled(endpointId));
  let begun: Recovery | undefined;
  await repeats.runOnce(tenant, idempotentCallDigest(options, tenant, 'recover', row.id), async () => {
    begun = await turns.run(tenant, async () => {
      if (content) await filteredBacklog.discard({ ...row, ...content });
      return recoveries.begin(row, { ...options, state, asOf, allWaiting });
    });
  });
  return begun ?? (await scope.runExclusive(() => recoveries.progress(row))) ?? emptyRecovery();
}
