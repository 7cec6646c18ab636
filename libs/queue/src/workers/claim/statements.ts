import type { Tuning } from '../../channels/registry/tuning';
import { claimedColumns, type ClaimPath } from '../../core/delivery/row';
import { numberParameters } from '../../database/connections/named-sql';
import { parkSql, unparkSql } from '../../channels/pause/parking.sql';
import { claimBatchSql, deferRetriesSql } from './batch.sql';
import { claimHeadsSql } from './heads.sql';
import { claimHeldSql } from './held.sql';
import { claimLanesSql, measureFloorsSql } from './lanes.sql';
import { claimPlainSql } from './plain.sql';
import { makeReadySql } from './ready.sql';
import { claimRecordedSql } from './recorded.sql';
import { handlersFirst, type ScanLayout, tenantsFirst } from './scan-layout.sql';
import { noPauseIsNear, type ScanForm } from './scan.sql';
import { sleepSql } from './sleep.sql';

/**
 * The variant of the claim statements that a channel needs. It sends its own deliveries, those of any handler, or only
 * those of the handlers in `Channel.knownWork`.
 */
export type Variant = 'own' | 'handlers' | 'known';

/** Returns the scan layout that a variant of the claim statements uses. */
export const scanLayout = (variant: Variant): ScanLayout => (variant === 'own' ? tenantsFirst : handlersFirst);

/** A statement about one channel. Its text writes parameters by name, such as `$channel`. */
export interface Statement<Parameter extends string = string> {
  readonly name: string;
  /**
   * The name of the statement whose work this one does, so that the success of one ends a reported refusal of the
   * other.
   */
  readonly standsFor?: string;
  /**
   * The names of the parameters, in the order of their numbers. `$known`, which is `Channel.knownWork`, follows them in
   * the variant that uses it.
   */
  readonly parameters: readonly Parameter[];
  /** @param form what a scan checks and returns. Other statements ignore it */
  readonly sql: (schema: string, known: string | undefined, layout: ScanLayout, form: ScanForm) => string;
  /** Set if the statement has the same text for all variants. */
  readonly isUniform?: true;
  /** Set for a scan that claims ahead. A channel can send without it, so its refusal is no obstacle. */
  readonly isAhead?: true;
}

/** The parameters of every claim: the channel, its free slots, the lease in ms, and the token of the new claims. */
const claimParameters = ['channel', 'slots', 'lease', 'token'] as const;
/** The parameters with the position and the limits of a scan, which `scan.sql.ts` describes. */
const scanParameters = [
  'firstGroup',
  'firstMembers',
  'rounds',
  'maxLookups',
  'groupLimits',
  'defaultGroupCapacity',
  'memberLimits',
  'defaultMemberCapacity',
  'sameNameMemberCapacity',
  'freeSlots',
  'spareSlots',
] as const;
/** The parameters of the scan that claims the heads of ordering keys. */
const headsParameters = [...claimParameters, ...scanParameters, 'firstKeys', 'late', 'waits', 'readsHeld'] as const;
/** The parameters of the claim by id, which takes deliveries that were just recorded. */
const recordedParameters = [
  ...claimParameters,
  'events',
  'closedLanes',
  'groupLimits',
  'defaultGroupCapacity',
] as const;

/** The name of a parameter that every claim statement has. */
export type ClaimParameter = (typeof claimParameters)[number];
/** The name of a parameter that every scan has, besides those of a claim. */
export type ScanParameter = (typeof scanParameters)[number];

/** The statements with which a worker claims, parks and wakes a channel's deliveries, with their parameters. */
export const statements = {
  plain: { name: 'deliveries_claim', parameters: [...claimParameters, 'dueFrom'], sql: claimPlainSql, isUniform: true },
  lanes: { name: 'deliveries_claim_lanes', parameters: [...claimParameters, ...scanParameters], sql: claimLanesSql },
  heads: { name: 'deliveries_heads', parameters: headsParameters, sql: claimHeadsSql },
  // Floors have separate statements, so that a channel without busy lanes doesn't pay for them.
  lanesFromFloors: {
    name: 'deliveries_claim_lanes_floors',
    standsFor: 'deliveries_claim_lanes',
    parameters: [...claimParameters, ...scanParameters, 'ranges', 'scheduledFrom', 'anyParked'],
    sql: (schema, known, layout, form) => claimLanesSql(schema, known, layout, form, 'due_at'),
  },
  headsFromFloors: {
    name: 'deliveries_heads_floors',
    standsFor: 'deliveries_heads',
    parameters: [...headsParameters, 'ranges', 'scheduledFrom'],
    sql: (schema, known, layout, form) => claimHeadsSql(schema, known, layout, form, 'ordering_key'),
  },
  floors: {
    name: 'deliveries_floors',
    parameters: ['channel', 'tenants', 'lanes'],
    sql: measureFloorsSql,
    isUniform: true,
  },
  held: {
    name: 'deliveries_claim_held',
    parameters: [...claimParameters, 'late', 'groupLimits', 'defaultGroupCapacity', 'waits'],
    sql: claimHeldSql,
  },
  batch: {
    name: 'deliveries_claim_batch',
    parameters: [
      ...claimParameters,
      'tenant',
      'lane',
      'destination',
      'firstId',
      'attempt',
      'dueFrom',
      'maxAge',
      'maxBytes',
    ],
    sql: claimBatchSql,
    isUniform: true,
  },
  deferRetries: {
    name: 'deliveries_defer_retries',
    parameters: ['channel', 'tenant', 'lane', 'dueFrom', 'dueBefore', 'dueAt', 'most'],
    sql: deferRetriesSql,
    isUniform: true,
  },
  park: { name: 'deliveries_park', parameters: ['channel', 'tenants', 'lanes', 'most'], sql: parkSql, isUniform: true },
  wake: {
    name: 'deliveries_wake',
    parameters: ['channel', 'perLane', 'most'],
    sql: (schema) => unparkSql(schema, true),
    isUniform: true,
  },
  wakeAll: {
    name: 'deliveries_wake_all',
    standsFor: 'deliveries_wake',
    parameters: ['channel', 'perLane', 'most'],
    sql: (schema) => unparkSql(schema, false),
    isUniform: true,
  },
  sleep: {
    name: 'deliveries_sleep',
    parameters: ['channel', 'heads', 'most'],
    sql: (schema) => sleepSql(schema),
    isUniform: true,
  },
  makeReady: { name: 'deliveries_make_ready', parameters: ['channel', 'most'], sql: makeReadySql, isUniform: true },
} as const satisfies Record<string, Statement>;

/** Returns the name of a claim that also reads a channel's `reads`. */
const nameWith = (name: string, reads: Tuning['reads']): string => (reads ? `${name}_${reads.name}` : name);

/** Returns the columns of a claimed delivery, with the result of a channel's `reads`. */
const columnsWith = (schema: string, reads: Tuning['reads']): string =>
  reads ? `${claimedColumns}, ${reads.sql(schema)} AS extra` : claimedColumns;

/**
 * Returns the statement that claims just recorded deliveries on a path by id, and reads the channel's `reads` with
 * them.
 */
export const recordedStatement = (
  path: ClaimPath,
  reads?: Tuning['reads'],
): Statement<(typeof recordedParameters)[number]> => ({
  name: nameWith(`deliveries_claim_recorded_${path}`, reads),
  parameters: recordedParameters,
  sql: (schema, known, layout) => claimRecordedSql(schema, path, columnsWith(schema, reads), known, layout),
});

/**
 * Returns the form of a scan that claims ahead. It also reads the channel's `reads`, so that no slot waits for them. It
 * is prepared separately, so that ordinary scans need no right to call a function or to read other tables.
 */
export const aheadStatement = (scan: Statement, reads: Tuning['reads']): Statement => ({
  ...scan,
  name: nameWith(`${scan.name}_ahead`, reads),
  parameters: [...scan.parameters, 'aheadLanes'],
  sql: (schema, known, layout) =>
    scan.sql(schema, known, layout, { precondition: noPauseIsNear(schema), columns: columnsWith(schema, reads) }),
  isAhead: true,
});

/** Returns the name under which a variant of a statement is prepared. */
export const statementName = ({ name }: Statement, variant: Variant): string =>
  variant === 'own' ? name : `${name}_${variant}`;

/** Returns the text of a statement's variant, with numbered parameters. */
export function statementText({ sql, parameters }: Statement, schema: string, variant: Variant): string {
  const layout = scanLayout(variant);
  const form = { precondition: 'true', columns: claimedColumns };
  return variant === 'known'
    ? numberParameters([...parameters, 'known'], sql(schema, '$known', layout, form))
    : numberParameters(parameters, sql(schema, undefined, layout, form));
}
