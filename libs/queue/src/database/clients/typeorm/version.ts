import type { DataSource } from 'typeorm';
import { findLoadedVersion, isOlder, lowestPeerVersions } from '../../../../../options/src';
import { DeliveriesOptionsError } from '../../../core/errors';

/**
 * Refuses a TypeORM below the supported range. Up to 0.3.17, it has neither the hook `beforeQuery`, through which the
 * module follows transactions, nor `defaultMode`, which keeps handlers off a lagging replica.
 *
 * @throws DeliveriesOptionsError
 */
export function requireSupportedVersion(dataSource: Partial<DataSource>): void {
  const lowest = lowestPeerVersions.typeorm!;
  const version = findLoadedVersion('typeorm');
  // A bundle has no version number, but this method came together with both features.
  const isTooOld = version === undefined ? !dataSource.defaultReplicationModeForReads : isOlder(version, lowest);
  if (!isTooOld) return;
  throw new DeliveriesOptionsError(
    `DeliveriesModule needs TypeORM ${lowest} or newer, but ${version ?? 'an older version'} is installed. Run npm install typeorm@0.3.`,
  );
}
