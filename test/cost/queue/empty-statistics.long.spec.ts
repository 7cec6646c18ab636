// With a short retention, autovacuum often finds a table empty. Unlike `../statistics`, this deletes full batches.
import { cleanedTables, testWithEmptyStatistics } from './support/empty-statistics';

describe('one table, or all', () => {
  testWithEmptyStatistics(
    [
      ...cleanedTables.map((name, index) => ({ name, empty: [name], hadRows: index % 2 === 1 })),
      { name: 'every table', empty: cleanedTables, hadRows: true },
    ],
    0,
  );
});

// From an hour on, the notes of an event that stays are written again.
describe('several tables', () => {
  testWithEmptyStatistics(
    [
      { name: 'no table', empty: [], hadRows: true },
      { name: 'every table', empty: cleanedTables, hadRows: true },
      { name: 'every new table', empty: cleanedTables, hadRows: false },
      { name: 'all but the deliveries', empty: cleanedTables.slice(1), hadRows: false },
    ],
    '1h',
  );
});
