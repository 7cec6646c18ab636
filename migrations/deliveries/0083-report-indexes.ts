import type { MigrationStep } from './step';

/**
 * Lets a report find the live and the expired reports without reading all, of which a serverless host leaves thousands
 * a day. The table never holds more than a day, and its lock delays only reports.
 */
export const reportIndexesStep: MigrationStep = {
  version: 83,
  name: 'DeliveriesIndexReports1771891200000',
  locks: { delivery_processes: 'SHARE' },
  up: (schema) => [
    `CREATE INDEX delivery_processes_live_idx ON ${schema}.delivery_processes (live_until)`,
    `CREATE INDEX delivery_processes_seen_idx ON ${schema}.delivery_processes (seen_at)`,
  ],
};
