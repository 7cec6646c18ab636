import { freshStatisticsStep } from './0054-fresh-statistics';
import type { MigrationStep } from './step';

/**
 * Replaces `fan_out` with one that removes the dedupe key of a delivery that it moves to the incoming channel. The
 * preparation takes the key again. Keys are unique only within a channel, so a repeat would otherwise fail its commit.
 */
export const orderedDedupeKeysStep: MigrationStep = {
  version: 77,
  name: 'DeliveriesOrderDedupeKeys1771286400000',
  up: (schema) => [
    freshStatisticsStep
      .up(schema)
      .find((statement) => statement.includes(`FUNCTION ${schema}.fan_out(`))!
      .replace('SET channel = handler.incoming,', '$& dedupe_key = NULL, dedupe_digest = NULL,'),
  ],
};
