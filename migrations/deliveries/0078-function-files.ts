import type { MigrationStep } from './step';

/** From this version on, the functions come from `migrations/functions`, and the newest step installs them. */
export const functionFilesStep: MigrationStep = {
  version: 78,
  name: 'DeliveriesInstallFunctions1771372800000',
  // The functions that later steps install for their triggers may call these.
  functions: ['caller', 'caller_may_report'],
  up: () => [],
};
