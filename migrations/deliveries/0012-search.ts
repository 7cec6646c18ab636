import type { MigrationStep } from './step';

/** What operators need to find webhooks without their tenant, and what the command line needs to know about channels. */
export const searchStep: MigrationStep = {
  version: 12,
  name: 'DeliveriesAddSearch1765670400000',
  up: (schema) => [
    // Each type only grows at its end, so inserts touch few pages. The predicate keeps the plans of other statements off this index.
    `CREATE INDEX webhook_messages_type_idx ON ${schema}.webhook_messages (type, id, tenant) WHERE type <> ''`,
    `COMMENT ON INDEX ${schema}.webhook_messages_type_idx IS 'For searches: the newest messages of a type, and a message by its id'`,
    `CREATE INDEX webhook_messages_any_key_idx ON ${schema}.webhook_messages (key) WHERE key IS NOT NULL AND type <> ''`,
    `COMMENT ON INDEX ${schema}.webhook_messages_any_key_idx IS 'For searches: the messages with a key, of any tenant'`,

    `CREATE TABLE ${schema}.delivery_channels (
  channel text COLLATE "C" PRIMARY KEY,
  revives_cancelled boolean NOT NULL
)`,
    `COMMENT ON TABLE ${schema}.delivery_channels IS 'Settings that processes without the class of a channel need. Workers write them at startup'`,
  ],
};
