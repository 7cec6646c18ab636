// A quota is spread over 32 counters. Each enqueuing transaction locks one counter until it ends, which keeps the quota
// exact. With a single counter, transactions would wait for each other, and those that use two namespaces could
// deadlock. When a namespace is full, the counters are compared with its rows, in case some were deleted by hand.
//
// The function `webhook_enqueue` records an event in one statement. PL/pgSQL can catch a deadlock or a serialization
// failure and keep the caller's transaction usable. That takes a subtransaction per event: the INSERT may wait for
// another transaction with the same key, and a wait can end in a deadlock. The function polls locked counters every 10
// ms instead of waiting for the lock. PostgreSQL resolves a deadlock by aborting any of the transactions involved,
// which could be one that has nothing to do with webhooks.
import type { Transaction } from '../../../deliveries/src';
import {
  type CallerTransaction,
  currentCause,
  GuardedStatement,
  isOpen,
  NamedSql,
  type QueueSeam,
} from '../../../queue/src';
import { v7 as uuidv7 } from 'uuid';
import { SealBrokenError, type Sealed, type WebhookKeyring } from '../core/seal/keyring';
import { WebhookConfigurationError } from '../core/errors';
import type { WebhookSigningKey } from '../core/sign/signing-key';
import type { WebhookConfig } from './webhook-config';

/** Creates a namespace unless it exists. $1 namespace · $2 control record */
const insertNamespaceSql = (schema: string): string => `
INSERT INTO ${schema}.webhook_namespaces (namespace, control, created_at) VALUES ($1, $2::jsonb, clock_timestamp())
ON CONFLICT (namespace) DO NOTHING`;

/**
 * Spreads the quota over 32 counters, unless the namespace has them. It counts existing events too, because the
 * namespace may be from release 0.1.0, or its control record may have been deleted by hand.
 */
const insertCountersSql = new NamedSql(
  ['namespace', 'quota', 'channel'],
  (schema) => `
WITH counter AS (
  SELECT place, $quota::integer / 32 + (place < $quota::integer % 32)::integer AS room
    FROM generate_series(0, 31) AS place
)
INSERT INTO ${schema}.webhook_places (namespace, place, room, used)
SELECT $namespace::text, place, room, greatest(0, least(room, there - (sum(room) OVER (ORDER BY place) - room)))
  FROM counter
 CROSS JOIN (SELECT count(*) AS there FROM ${schema}.deliveries d WHERE d.channel = $channel) retained
 WHERE room > 0 AND NOT EXISTS (SELECT FROM ${schema}.webhook_places p WHERE p.namespace = $namespace::text)`,
);

/** Locks and returns a namespace's control record: its fixed settings, encrypted. $1 namespace */
const lockNamespaceSql = (schema: string): string =>
  `SELECT control FROM ${schema}.webhook_namespaces WHERE namespace = $1 FOR UPDATE`;

/** Replaces a namespace's control record. $1 namespace · $2 control record, sealed under the new primary key */
const resealControlSql = (schema: string): string =>
  `UPDATE ${schema}.webhook_namespaces SET control = $2::jsonb WHERE namespace = $1`;

/**
 * Records an event in the caller's transaction, which stays usable in every case. `$causeEventId` and
 * `$causeDeliveryId` identify the calling handler's delivery, and are null outside a handler.
 */
const enqueueEventSql = new NamedSql(
  [
    'token',
    'namespace',
    'channel',
    'keyTag',
    'contentTag',
    'deliveryId',
    'eventId',
    'sealed',
    'windowMs',
    'causeEventId',
    'causeDeliveryId',
  ],
  (schema) => `enqueued AS (
  SELECT message_id AS id,
         CASE WHEN $causeEventId::text IS NULL THEN outcome
              ELSE ${schema}.record_story(outcome, NULL, '{' || $eventId::text || '}', $causeEventId::text,
                                          $causeDeliveryId::text) END AS outcome
    FROM ${schema}.webhook_enqueue($namespace::text, $channel::text, $keyTag::text, $contentTag::text,
                                   $deliveryId::text::uuid, $eventId::text::uuid, $sealed::text::jsonb,
                                   $windowMs::text::float8)
   WHERE ${isOpen('$token')}
)`,
);

/** Checks that a delivery belongs to the namespace. $1 id · $2 channel */
const belongsToNamespaceSql = (schema: string): string =>
  `SELECT FROM ${schema}.deliveries d WHERE d.id = $1 AND d.channel = $2`;

/** Selects a namespace's failed events, newest first. $1 channel · $2 limit */
const failedEventsSql = (schema: string): string => `
SELECT d.id, d.payload, d.attempts, d.last_error, d.settled_at
  FROM ${schema}.deliveries d
 WHERE d.channel = $1 AND d.status = 'failed'
 ORDER BY d.created_at DESC, d.id DESC
 LIMIT $2`;

/** Checks that a time is at least one window ago, by the database's clock. $1 time · $2 window in ms */
const isPastWindowSql = `SELECT $1::timestamptz <= clock_timestamp() - $2::float8 * interval '1 ms' AS past`;

/**
 * Deletes ended events that were created before a given time, and frees their quota. It skips rows and counters that
 * other transactions have locked, because waiting for one counter would block enqueues on those already locked.
 */
const purgeTerminalSql = new NamedSql(
  ['channel', 'before', 'limit', 'namespace'],
  (schema) => `
WITH counter AS MATERIALIZED (
  SELECT place, used FROM ${schema}.webhook_places WHERE namespace = $namespace AND used > 0 FOR UPDATE SKIP LOCKED
), past AS MATERIALIZED (
  SELECT d.id
    FROM ${schema}.deliveries d
   WHERE d.channel = $channel AND d.status IN ('succeeded', 'failed', 'cancelled')
     AND d.created_at < $before::timestamptz
   ORDER BY d.created_at
   LIMIT least($limit::integer, (SELECT coalesce(sum(used), 0) FROM counter))
     FOR UPDATE SKIP LOCKED
), deleted AS (
  DELETE FROM ${schema}.deliveries d WHERE d.id = ANY (ARRAY (SELECT id FROM past)) RETURNING d.id
), given_back AS (
  UPDATE ${schema}.webhook_places p
     SET used = p.used - least(c.used, (SELECT count(*) FROM deleted) - c.before)
    FROM (SELECT place, used, sum(used) OVER (ORDER BY place) - used AS before FROM counter) c
   WHERE p.namespace = $namespace AND p.place = c.place AND c.before < (SELECT count(*) FROM deleted)
)
SELECT count(*)::integer AS count FROM deleted`,
);

/** A failed event of a namespace, as its row in `deliveries`. */
interface FailedEventRow {
  readonly id: string;
  readonly payload: unknown;
  readonly attempts: number;
  readonly last_error: string;
  readonly settled_at: Date;
}

/** An event, ready to be stored. */
interface NewEvent {
  /** The delivery id. */
  readonly id: string;
  /** HMAC of the event key. */
  readonly keyTag: string;
  /** HMAC of kind and body. */
  readonly contentTag: string;
  readonly sealed: Sealed;
  /** How long after recording the event may be sent, in ms. */
  readonly window: number;
}

/**
 * The result of the statement that records an event:
 *
 * - `inserted`: the event is new
 * - `duplicate`, `conflict`: the event key exists with the same or with other content, in the delivery `id`
 * - `full`: the quota is used up
 * - `busy`: concurrent transactions kept locks for too long
 * - `unknown`: the control record is missing
 */
type EnqueueResult =
  | { readonly outcome: 'inserted' | 'duplicate' | 'conflict'; readonly id: string }
  | { readonly outcome: 'full' | 'busy' | 'unknown' };

/** The timeout of the statements on an outbox's namespace that run outside the caller's transaction. */
const statementTimeoutMs = 10_000;

/** The database access of one namespace. */
export class NamespaceStore {
  private readonly schema: string;
  private readonly enqueueStatement: GuardedStatement;

  constructor(
    private readonly seam: QueueSeam,
    private readonly namespace: string,
    readonly channel: string,
  ) {
    this.schema = seam.schema;
    this.enqueueStatement = new GuardedStatement(enqueueEventSql.text(seam.schema), {
      rows: 'SELECT outcome, id FROM enqueued',
    });
  }

  /**
   * Runs `work` in the caller's open transaction.
   *
   * @throws TransactionRequiredError
   */
  joinTransaction<T>(tx: Transaction, work: (tx: CallerTransaction) => Promise<T>): Promise<T> {
    return this.seam.joinTransaction(tx, work);
  }

  /**
   * Locks the control record, and creates it if it is missing.
   *
   * @param initialControl the control record to create
   * @param quota maximum number of retained events
   * @param check throws if the existing record doesn't match; may return a replacement
   */
  open(initialControl: Sealed, quota: number, check: (control: Sealed) => Sealed | undefined): Promise<void> {
    return this.seam.database.transaction(async (run) => {
      await run(insertNamespaceSql(this.schema), [this.namespace, JSON.stringify(initialControl)]);
      const [row] = await run<{ control: Sealed }>(lockNamespaceSql(this.schema), [this.namespace]);
      const resealedControl = check(row!.control);
      await run(insertCountersSql, { namespace: this.namespace, quota, channel: this.channel });
      if (resealedControl) await run(resealControlSql(this.schema), [this.namespace, JSON.stringify(resealedControl)]);
    }, statementTimeoutMs);
  }

  /** Records an event in the caller's transaction, which stays usable in every case. */
  async enqueue(tx: CallerTransaction, { id, keyTag, contentTag, sealed, window }: NewEvent): Promise<EnqueueResult> {
    const cause = currentCause();
    const values = enqueueEventSql.values({
      token: tx.token,
      namespace: this.namespace,
      channel: this.channel,
      keyTag,
      contentTag,
      deliveryId: id,
      eventId: uuidv7(),
      sealed: JSON.stringify(sealed),
      windowMs: String(window),
      causeEventId: cause?.eventId ?? null,
      causeDeliveryId: cause?.id ?? null,
    });
    const [answer] = await tx.query<EnqueueResult>(this.enqueueStatement, values);
    return answer!;
  }

  /** Whether a delivery belongs to this namespace. */
  async has(deliveryId: string): Promise<boolean> {
    const found = await this.seam.database.rows(belongsToNamespaceSql(this.schema), [deliveryId, this.channel]);
    return found.length === 1;
  }

  /** Lists the namespace's failed events, newest first. */
  failed(limit: number): Promise<FailedEventRow[]> {
    const values = [this.channel, limit];
    return this.seam.database.transaction(
      (run) => run<FailedEventRow>(failedEventsSql(this.schema), values),
      statementTimeoutMs,
    );
  }

  /**
   * Deletes up to `limit` ended events that were created before a given time, and frees their quota.
   *
   * @returns the number of deleted events, or undefined if `before` is less than one window ago
   */
  purgeTerminal(before: Date, limit: number, window: number): Promise<number | undefined> {
    return this.seam.database.transaction(async (run) => {
      const [answer] = await run<{ past: boolean }>(isPastWindowSql, [before, window]);
      if (!answer?.past) return undefined;
      const values = { channel: this.channel, before, limit, namespace: this.namespace };
      const [purged]: { count: number }[] = await run(purgeTerminalSql, values);
      return purged!.count;
    }, statementTimeoutMs);
  }
}

/** The settings that are fixed when a namespace is created. */
type FixedSettings = Readonly<Record<string, unknown>>;

/** Returns the settings that a namespace's control record fixes. Their keys are stored, and appear in errors. */
const fixedSettings = (config: WebhookConfig, key: WebhookSigningKey): FixedSettings => ({
  destination: config.destination.url(),
  mode: `${config.destination.mode}, ${key.offline ? 'offline' : 'live'}`,
  'signing key ID': key.id,
  'signing key': key.fingerprint(),
  quota: config.quota,
  window: config.window,
  schemes: config.schemes.toSorted(),
  'standard keys': config.standardKeys.map((standardKey) => standardKey.fingerprint()).toSorted(),
});

/** Returns the encryption context (associated data) that binds a control record to its namespace. */
export const controlEncryptionContext = (namespace: string): string[] => ['control', namespace];

/** Creates a namespace's control record by encrypting its fixed settings under the primary storage key. */
export const sealControl = (keyring: WebhookKeyring, config: WebhookConfig, key: WebhookSigningKey): Sealed =>
  keyring.seal(controlEncryptionContext(config.namespace), Buffer.from(JSON.stringify(fixedSettings(config, key))));

/**
 * Checks that a namespace is opened with the settings that it was created with.
 *
 * @param sealed the stored control record
 * @throws WebhookConfigurationError if the record can't be decrypted, or differs from the current settings
 */
export function requireSameSettings(
  keyring: WebhookKeyring,
  config: WebhookConfig,
  key: WebhookSigningKey,
  sealed: unknown,
): void {
  const storedSettings = openControl(keyring, config.namespace, sealed);
  const currentSettings = fixedSettings(config, key);
  const changed = Object.keys({ ...currentSettings, ...storedSettings }).filter(
    (name) => JSON.stringify(currentSettings[name]) !== JSON.stringify(storedSettings[name]),
  );
  if (changed.length === 0) return;
  throw new WebhookConfigurationError(
    `Namespace "${config.namespace}" was first opened with another ${changed.join(' and another ')}, so nothing is sent. Use the settings that it ` +
      'was opened with, or open a new namespace and decide what to do with the events in the old one.',
  );
}

/** Decrypts a namespace's control record, or throws `WebhookConfigurationError`. */
function openControl(keyring: WebhookKeyring, namespace: string, sealed: unknown): FixedSettings {
  try {
    return JSON.parse(keyring.open(controlEncryptionContext(namespace), sealed).toString('utf8')) as FixedSettings;
  } catch (error) {
    if (!(error instanceof SealBrokenError)) throw error;
    throw new WebhookConfigurationError(
      `Namespace "${namespace}": its control record cannot be decrypted with this keyring, so nothing is sent. ${error.message}`,
      { cause: error },
    );
  }
}
