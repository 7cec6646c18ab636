// The one source of the rights that `grants` prints, and that `doctor` and the start check.

/** The PostgreSQL privileges for reading and changing all rows of a table. */
const fullAccess = 'SELECT, INSERT, UPDATE, DELETE';

/**
 * The privileges that a sending process needs on each table. A test proves that they are enough, and that each is
 * needed.
 */
export const neededRights: Readonly<Record<string, string>> = {
  schema_migrations: 'SELECT',
  deliveries: fullAccess,
  events: fullAccess,
  delivery_orderings: fullAccess,
  delivery_pauses: fullAccess,
  delivery_lanes: fullAccess,
  delivery_receivers: fullAccess,
  delivery_counts: fullAccess,
  delivery_operations: fullAccess,
  delivery_operation_receivers: 'SELECT, INSERT, UPDATE',
  delivery_operation_parts: 'SELECT, INSERT, UPDATE',
  delivery_replays: 'SELECT, INSERT, UPDATE',
  delivery_attempts: 'SELECT, INSERT',
  delivery_removals: 'SELECT, INSERT, DELETE',
  delivery_outages: 'SELECT, INSERT, DELETE',
  delivery_subjects: 'SELECT',
  delivery_causes: 'SELECT',
  delivery_processes: 'SELECT',
  delivery_handlers: 'SELECT',
  delivery_channels: 'SELECT, INSERT, UPDATE',
  database_identity: 'SELECT, INSERT, UPDATE',
  queued_emails: 'SELECT, INSERT',
  webhook_namespaces: 'SELECT, INSERT, UPDATE',
  webhook_places: 'SELECT, INSERT, UPDATE',
  webhook_endpoints: fullAccess,
  webhook_messages: fullAccess,
  webhook_attempts: 'SELECT, INSERT, DELETE',
  webhook_reseals: 'SELECT, DELETE',
  webhook_storage_keys: 'INSERT',
  webhook_paces: fullAccess,
  delivery_waitlists: fullAccess,
  webhook_receipts: fullAccess,
  webhook_inbox: fullAccess,
  webhook_senders: 'SELECT, INSERT, UPDATE',
};

/** A part of the package that has tables of its own. Every process that sends uses `queue`. */
export type Part = 'queue' | 'rates' | 'tenantRates' | 'emails' | 'webhooks' | 'inbox';

/** What uses the tables of each part, as messages and the comments of `grants` name it. */
export const partNames: Readonly<Record<Part, string>> = {
  queue: 'sending',
  rates: 'a rate limit',
  tenantRates: 'perSecondPerTenant',
  emails: 'EmailQueue',
  webhooks: 'WebhooksModule',
  inbox: 'the inbox for webhooks',
};

/** Returns the part that a table belongs to. */
export function partOf(table: string): Part {
  if (table === 'webhook_paces') return 'rates';
  if (table === 'delivery_waitlists') return 'tenantRates';
  if (table === 'queued_emails') return 'emails';
  if (table === 'webhook_inbox' || table === 'webhook_senders') return 'inbox';
  return table.startsWith('webhook_') ? 'webhooks' : 'queue';
}

/** The tables that only `SECURITY DEFINER` functions use, so that no role needs rights on them. */
export const ownerOnlyTables: readonly string[] = [
  'delivery_applications',
  'delivery_environment',
  'delivery_purges',
  'delivery_recordings',
  'delivery_repeats',
  'delivery_retentions',
  'delivery_schedules',
  'delivery_seats',
  'delivery_streaks',
  'email_transports',
  'event_schedules',
  'webhook_unnumbered',
];

/** The functions that a process may call, or cause a trigger's condition to call. A test compares them with the schema. */
export const neededFunctions: Readonly<Record<'recording' | 'features', readonly string[]>> = {
  recording: ['has_subscribers', 'note_recording', 'record_many', 'record_one'],
  features: [
    'caller',
    'caller_may_report',
    'closed_handlers',
    'drop_ended_streaks',
    'event_schedule_clock',
    'event_schedule_troubles',
    'fail_event_schedules',
    'failure_streaks',
    'find_event_schedules',
    'give_up_streak',
    'has_email_transport',
    'hashed_recipient',
    'is_paced',
    'is_waitlisted',
    'lock_or_free_keys',
    'longest_event_retention',
    'longest_retentions',
    'mark_schedules',
    'move_event_schedules',
    'next_event_ticks',
    'next_incoming_ordinal',
    'next_replay_at',
    'paused_lanes',
    'note_backlogs',
    'note_purge',
    'oldest_release',
    'purge_event_schedules',
    'purge_repeats',
    'record_leased',
    'record_repeats',
    'record_story',
    'record_subject',
    'remove_event_schedule',
    'repeats_of',
    'report_application',
    'report_email_sender',
    'report_environment',
    'report_event_retention',
    'report_off_schedules',
    'report_process',
    'report_retentions',
    'report_shutdown_hooks',
    'review_subscriptions',
    'run_event_schedule',
    'save_backfill',
    'save_event_schedule',
    'save_schedules',
    'set_environment',
    'stored_environment',
    'stored_handlers',
    'stored_schedules',
    'take_event_schedules',
    'take_seat',
    'taken_seats',
    'try_preparing',
    'unsubscribe_handler',
    'waitlists_of',
    'was_purged',
    'was_worker',
    'webhook_enqueue',
    'webhook_order_at_commit',
    'webhook_order_key',
    'webhook_publish',
    'webhook_publish_caused',
    'webhook_publish_one',
  ],
};

/** Rights of a role that only records. */
export interface RecordingRights {
  /** What needs them, as the comments of `grants` name it. */
  readonly purpose: string;
  /** The privileges on each table. */
  readonly tables: Readonly<Record<string, string>>;
  readonly functions?: readonly string[];
}

/** The rights with which a role adds deliveries, but can neither read nor change them. */
export const recordingRights: readonly RecordingRights[] = [
  {
    purpose: 'recording',
    tables: {
      schema_migrations: 'SELECT',
      deliveries:
        'INSERT (id, event_id, channel, destination, recipient, payload, ordering_key, ordinal, lane, tenant, traceparent, due_at, deadline, created_at, waiting_since)',
      events: 'INSERT (id, type, payload, actor, delivery_ids, occurred_at)',
    },
    functions: [
      ...neededFunctions.recording,
      'event_schedule_clock',
      'next_event_ticks',
      'note_backlogs',
      'oldest_release',
      'record_story',
      'record_subject',
      'remove_event_schedule',
      'review_subscriptions',
      'save_event_schedule',
      'stored_handlers',
      ...neededFunctions.features.filter((name) => name.startsWith('report_')),
    ],
  },
  {
    purpose: 'ordering keys',
    tables: {
      delivery_orderings:
        'SELECT (channel, ordering_key, last_ordinal, last_taken), INSERT, UPDATE (last_ordinal, last_taken, last_recorded_at)',
      events: 'SELECT (id)',
    },
  },
  { purpose: 'EmailQueue', tables: { queued_emails: 'INSERT' }, functions: ['has_email_transport'] },
  {
    purpose: 'Webhooks.publish',
    tables: {
      webhook_endpoints: 'SELECT (id, tenant, event_types, ordered)',
      webhook_messages: 'SELECT (id), INSERT (tenant, id, type, deliveries, key, subject, body)',
    },
    functions: [
      'webhook_order_at_commit',
      'webhook_order_key',
      'webhook_publish',
      'webhook_publish_caused',
      'webhook_publish_one',
    ],
  },
];

/** The further rights for features that compare new rows with stored ones. They let a role read and delete those. */
export const comparingRights: readonly RecordingRights[] = [
  {
    purpose: 'the dedupeKey of a handler, an email or a draft',
    tables: {
      deliveries:
        'SELECT (id, channel, destination, recipient, dedupe_key, dedupe_digest, payload), INSERT (dedupe_key, dedupe_digest), DELETE',
      delivery_removals: 'INSERT',
    },
    functions: ['lock_or_free_keys', 'record_repeats'],
  },
  {
    purpose: 'draftsFrom, together with the rights for dedupeKey',
    tables: { deliveries: 'SELECT (lane, due_at)', events: 'SELECT (delivery_ids), UPDATE (delivery_ids), DELETE' },
  },
  {
    purpose: 'Webhooks.publish with a key',
    tables: {
      webhook_messages: 'SELECT (tenant, key, type, deliveries, outcomes, body), DELETE',
      deliveries: 'SELECT (id)',
    },
  },
];
