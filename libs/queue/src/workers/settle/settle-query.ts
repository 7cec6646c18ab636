// Turns a batch of outcomes into the values of the settle statements.
import { thisProcess } from '../../core/delivery/last-run';
import { type Claim, type ClaimRow, claimOf, type ThrownError, toArrayLiteral } from '../../core/delivery/row';
import type { ValuesOf } from '../../database/connections/named-sql';
import type { Settlement } from './decide-settlement';
import type { settleSql, settleSuccessesSql } from './settle.sql';

/** What the settle statements store of an attempt's outcome. */
export interface StoredOutcome {
  readonly id: string;
  /** The claim's token. The outcome is written only if the delivery still has it. */
  readonly token: string;
  /** Number of the attempt, from 1. */
  readonly attempt: number;
  readonly settlement: Settlement;
  /** The shortest delay to which a catch-up may cut the retry, in ms. Undefined if the retry keeps its time. */
  readonly minDelayMs?: number | undefined;
  readonly thrown?: ThrownError | undefined;
  /** When the attempt started, by the database's clock, in ms since 1970. */
  readonly startedAt: number;
  /** How long the handler has run, in ms. Undefined if no handler has. */
  readonly took?: number | undefined;
  /** If set, the next delivery of the same ordering key is claimed in the same commit, with this lease in ms. */
  readonly chainLease?: number | undefined;
  /**
   * Whether the channel has not returned from sending an ordered delivery, so that its key stays blocked until the
   * lease expires.
   */
  readonly stillSending?: boolean;
  /** Whether a shutdown has aborted the attempt. */
  readonly isInterrupted?: boolean;
}

/** The settle statement's answer for one outcome, with the next delivery of its ordering key if one was claimed. */
export interface SettleAnswer {
  readonly answer: 'settled' | 'locked' | 'gone';
  readonly next?: Claim | undefined;
}

/**
 * A row of the settle statement, one for each outcome: its position in the batch, from 1, and the next delivery of its
 * ordering key if one was claimed.
 */
export type SettleRow = { after: number; answer: SettleAnswer['answer'] } & (ClaimRow | { id: null });

/**
 * Builds the values of {@link settleSql}.
 *
 * @param chainToken token for the next deliveries of the same ordering keys
 */
export const settleValues = (batch: readonly StoredOutcome[], chainToken: string): ValuesOf<typeof settleSql> => ({
  ids: toArrayLiteral(batch.map(({ id }) => id)),
  tokens: toArrayLiteral(batch.map(({ token }) => token)),
  statuses: batch.map(({ settlement }) => settlement.status),
  dueIn: batch.map(({ settlement }) => (settlement.status === 'pending' ? settlement.dueIn : null)),
  minDelays: batch.map(({ minDelayMs }) => minDelayMs ?? null),
  attemptOutcomes: batch.map(({ settlement }) => settlement.attempt?.outcome ?? null),
  errors: batch.map(({ settlement }) => settlement.attempt?.error ?? null),
  thrown: JSON.stringify(batch.map(({ thrown }) => thrown)),
  startedAt: batch.map(({ settlement, took, startedAt }) =>
    settlement.attempt || took !== undefined ? new Date(startedAt) : null,
  ),
  runDurations: runDurations(batch),
  interrupted: batch.map(({ isInterrupted }) => isInterrupted ?? false),
  stillSending: batch.map(({ stillSending }) => stillSending ?? false),
  chainLeases: batch.map(({ chainLease }) => chainLease ?? null),
  chainToken,
  process: thisProcess,
});

/** Builds the values of {@link settleSuccessesSql}. */
export const successValues = (batch: readonly StoredOutcome[]): ValuesOf<typeof settleSuccessesSql> => ({
  ids: toArrayLiteral(batch.map(({ id }) => id)),
  tokens: toArrayLiteral(batch.map(({ token }) => token)),
  startsMs: toArrayLiteral(batch.map(({ took, startedAt }) => (took === undefined ? 'NULL' : startedAt))),
  runDurations: runDurations(batch),
  process: thisProcess,
});

/** Returns the durations of a batch's handler runs as an array literal, with NULL where no handler has run. */
const runDurations = (batch: readonly StoredOutcome[]): string =>
  toArrayLiteral(batch.map(({ took }) => took ?? 'NULL'));

/**
 * Converts a row of the settle statement to an answer, with the claim of the key's next delivery if the row has one.
 *
 * @param askedAt `performance.now()` before the statement was sent
 */
export const toAnswer = (row: SettleRow, chainToken: string, askedAt: number): SettleAnswer => ({
  answer: row.answer,
  next: row.id === null ? undefined : claimOf(row, row, chainToken, askedAt),
});
