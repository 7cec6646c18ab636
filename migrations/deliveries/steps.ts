import { webhooksStep } from '../webhooks/0002-webhooks';
import { publishStep } from '../webhooks/0005-publish';
import { inboxStep } from '../webhooks/0008-inbox';
import { attemptDetailsStep } from '../webhooks/0010-attempt-details';
import { publishOneStep } from '../webhooks/0011-publish-one';
import { orderStep } from '../webhooks/0013-order';
import { sendersStep } from '../webhooks/0014-senders';
import { storageKeysStep } from '../webhooks/0016-storage-keys';
import { lookupsStep } from '../webhooks/0021-lookups';
import { learnedRatesStep } from '../webhooks/0046-learned-rates';
import { pacedLanesStep } from '../webhooks/0048-paced-lanes';
import { deliveriesStep } from './0001-deliveries';
import { operatorsStep } from './0003-operators';
import { firstLayoutStep } from './0004-first-layout';
import { extraAttemptsStep } from './0006-extra-attempts';
import { readyDeliveriesStep } from './0007-ready-deliveries';
import { recordFunctionsStep } from './0009-record-functions';
import { searchStep } from './0012-search';
import { identityStampStep } from './0015-identity-stamp';
import { citusCommitsStep } from './0017-citus-commits';
import { storiesStep } from './0018-stories';
import { thrownErrorsStep } from './0019-thrown-errors';
import { troublesStep } from './0020-troubles';
import { subscriptionsStep } from './0022-subscriptions';
import { replaysStep } from './0023-replays';
import { eventRetentionStep } from './0025-event-retention';
import { emptyPayloadsStep } from './0026-empty-payloads';
import { shutdownHooksStep } from './0027-shutdown-hooks';
import { commitOrderStep } from './0028-commit-order';
import { backlogsStep } from './0030-backlogs';
import { runsStep } from './0031-runs';
import { failureStreaksStep } from './0033-failure-streaks';
import { schedulesStep } from './0034-schedules';
import { recordedLeasesStep } from './0035-recorded-leases';
import { reactionOrderStep } from './0037-reaction-order';
import { outputsStep } from './0038-outputs';
import { retiredHandlersStep } from './0039-retired-handlers';
import { scheduleSwitchesStep } from './0041-schedule-switches';
import { seatsStep } from './0042-seats';
import { linearReportsStep } from './0043-linear-reports';
import { vacuumSettingsStep } from './0044-vacuum-settings';
import { queuedEmailsStep } from './0047-queued-emails';
import { linearTriggersStep } from './0049-linear-triggers';
import { emailProgressStep } from './0050-email-progress';
import { batchMembersStep } from './0051-batch-members';
import type { MigrationStep } from './step';
import { emailSendersStep } from './0052-email-senders';
import { emailSubjectsStep } from './0056-email-subjects';
import { callerChecksStep } from './0057-caller-checks';
import { repeatsStep } from './0058-repeats';
import { randomBackoffsStep } from './0059-random-backoffs';
import { catchUpsStep } from './0060-catch-ups';
import { waitingCountsStep } from './0061-waiting-counts';
import { existingRolesStep } from './0062-existing-roles';
import { publicRepeatsStep } from './0063-public-repeats';
import { earlyAttemptsStep } from './0064-early-attempts';
import { deliveryTimesStep } from './0065-delivery-times';
import { oldRowsStep } from './0066-old-rows';
import { oldestReleaseStep } from './0067-oldest-release';
import { retentionsStep } from './0068-retentions';
import { knownApplicationsStep } from './0069-known-applications';
import { endedKeysStep } from './0070-ended-keys';
import { waitlistsStep } from './0071-waitlists';
import { sharedPayloadsStep } from './0072-shared-payloads';
import { oldPurgesStep, purgeKeysStep } from './0073-purge-keys';
import { sharedChecksStep } from './0053-shared-checks';
import { freshStatisticsStep } from './0054-fresh-statistics';
import { purgeLookupsStep } from './0075-purge-lookups';
import { automaticSubscriptionsStep } from './0076-automatic-subscriptions';
import { orderedDedupeKeysStep } from './0077-ordered-dedupe-keys';
import { oldProcessRowsStep } from './0078-old-process-rows';
import { environmentStep } from './0079-environment';
import { emailTransportsStep } from './0080-email-transports';
import { eventSchedulesStep } from './0081-event-schedules';
import { recordingsStep } from './0082-recordings';
import { reportIndexesStep } from './0083-report-indexes';
import { pacedEndpointsStep } from '../webhooks/0055-paced-endpoints';
import {
  workerFunctionsStep24,
  workerFunctionsStep29,
  workerFunctionsStep32,
  workerFunctionsStep36,
  workerFunctionsStep40,
  workerFunctionsStep45,
} from './worker-functions';

/** All steps, in order. */
export const migrationSteps: readonly MigrationStep[] = [
  deliveriesStep,
  webhooksStep,
  operatorsStep,
  firstLayoutStep,
  publishStep,
  extraAttemptsStep,
  readyDeliveriesStep,
  inboxStep,
  recordFunctionsStep,
  attemptDetailsStep,
  publishOneStep,
  searchStep,
  orderStep,
  sendersStep,
  identityStampStep,
  storageKeysStep,
  citusCommitsStep,
  storiesStep,
  thrownErrorsStep,
  troublesStep,
  lookupsStep,
  subscriptionsStep,
  replaysStep,
  workerFunctionsStep24,
  eventRetentionStep,
  emptyPayloadsStep,
  shutdownHooksStep,
  commitOrderStep,
  workerFunctionsStep29,
  backlogsStep,
  runsStep,
  workerFunctionsStep32,
  failureStreaksStep,
  schedulesStep,
  recordedLeasesStep,
  workerFunctionsStep36,
  reactionOrderStep,
  outputsStep,
  retiredHandlersStep,
  workerFunctionsStep40,
  scheduleSwitchesStep,
  seatsStep,
  linearReportsStep,
  vacuumSettingsStep,
  workerFunctionsStep45,
  learnedRatesStep,
  queuedEmailsStep,
  pacedLanesStep,
  linearTriggersStep,
  emailProgressStep,
  batchMembersStep,
  emailSendersStep,
  sharedChecksStep,
  freshStatisticsStep,
  pacedEndpointsStep,
  emailSubjectsStep,
  callerChecksStep,
  repeatsStep,
  randomBackoffsStep,
  catchUpsStep,
  waitingCountsStep,
  existingRolesStep,
  publicRepeatsStep,
  earlyAttemptsStep,
  deliveryTimesStep,
  oldRowsStep,
  oldestReleaseStep,
  retentionsStep,
  knownApplicationsStep,
  endedKeysStep,
  waitlistsStep,
  sharedPayloadsStep,
  purgeKeysStep,
  oldPurgesStep,
  purgeLookupsStep,
  automaticSubscriptionsStep,
  orderedDedupeKeysStep,
  oldProcessRowsStep,
  environmentStep,
  emailTransportsStep,
  eventSchedulesStep,
  recordingsStep,
  reportIndexesStep,
];

/** The schema version that this release requires. */
export const currentVersion = migrationSteps.length;
