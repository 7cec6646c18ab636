import { useApp } from '../support/fixture';

// Runs the test that `nest generate --collection nest-deliveries handler` writes, before the names are replaced.

const { database } = useApp({ database: 'shared', empty: true });

beforeAll(() => {
  process.env.DATABASE_URL = database.url;
});

require('../../templates/handler/example.handler.test');
