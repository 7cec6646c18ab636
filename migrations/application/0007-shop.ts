import type { MigrationInterface, QueryRunner } from 'typeorm';

const statements = [
  `CREATE TABLE shop_outages (tenant text PRIMARY KEY)`,
  `COMMENT ON TABLE shop_outages IS 'The simulated stores that answer 503'`,
  `INSERT INTO shop_outages VALUES ('hooli')`,

  // No foreign key, because an email can arrive after its account was deleted.
  `CREATE TABLE shop_emails (
  number integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  recipient text NOT NULL,
  account_id text,
  subject text NOT NULL,
  html text NOT NULL,
  received_at timestamptz NOT NULL DEFAULT clock_timestamp()
)`,
  `COMMENT ON TABLE shop_emails IS 'The emails that the simulated mail server has accepted'`,
  `CREATE INDEX shop_emails_account ON shop_emails (account_id)`,

  `CREATE TABLE shop_logout_tokens (
  number integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  partner text NOT NULL,
  claims jsonb NOT NULL,
  received_at timestamptz NOT NULL DEFAULT clock_timestamp()
)`,
  `COMMENT ON TABLE shop_logout_tokens IS 'The logout tokens that the simulated partners have accepted'`,
  `CREATE INDEX shop_logout_tokens_account ON shop_logout_tokens ((claims->>'sub'))`,

  `CREATE TABLE shop_forms (
  key_digest bytea PRIMARY KEY,
  result jsonb,
  received_at timestamptz NOT NULL DEFAULT clock_timestamp()
)`,
  `COMMENT ON TABLE shop_forms IS 'The idempotency keys of the forms that were sent, and their results'`,
];

export class Shop1765411300000 implements MigrationInterface {
  readonly name = 'Shop1765411300000';

  async up(runner: QueryRunner): Promise<void> {
    for (const statement of statements) await runner.query(statement);
  }

  async down(runner: QueryRunner): Promise<void> {
    await runner.query('DROP TABLE shop_forms, shop_logout_tokens, shop_emails, shop_outages');
  }
}
