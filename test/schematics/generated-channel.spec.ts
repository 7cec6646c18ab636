import { useApp } from '../support/fixture';

// Runs the test that `nest generate --collection nest-deliveries channel` writes, before the names are replaced.

const { database } = useApp({ database: 'shared', empty: true });

beforeAll(() => {
  process.env.DATABASE_URL = database.url;
});

require('../../templates/channel/example.channel.test');
