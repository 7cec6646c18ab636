import { createTestDatabase, type TestDatabase } from '../support/test-database';

// Runs the test that `nest generate --collection nest-deliveries channel` writes, before the names are replaced.

let database: TestDatabase;

beforeAll(async () => {
  database = await createTestDatabase({ empty: true });
  process.env.DATABASE_URL = database.url;
});

afterAll(() => database.drop());

require('../../templates/channel/example.channel.test');
