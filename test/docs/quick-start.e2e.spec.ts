import { startDeliveriesApp } from '../support/deliveries-app';
import { createTestDatabase } from '../support/test-database';
import { runTs } from '../support/ts-child';
import { Crm } from './quick-start/crm';

// Runs the files that other pages add to the application of the guide's first handler.

test('the unit test in docs/guide/testing.md passes with Node’s test runner', async () => {
  const unit = await runTs('test/docs/quick-start/accounts.service.test.ts', {});
  expect(unit).toMatchObject({ code: 0, stdout: expect.stringMatching(/^(#|ℹ) pass 1$/m) as string });
}, 60_000);

test("the command line of docs/reference/commands-routes-errors.md cleans up with the application's retention", async () => {
  const database = await createTestDatabase();
  const app = await startDeliveriesApp(database.url, [Crm], { workers: 0, retention: { events: '90d' } });
  await app.recorder.emit([{ type: 'old' }, { type: 'expired' }]);
  await app.close();
  // Only the command line's own options decide, as if the application's had never been stored.
  await database.query(`
    DELETE FROM deliveries.delivery_retentions;
    UPDATE deliveries.events SET occurred_at = now() - CASE type WHEN 'old' THEN interval '60d' ELSE '91d' END`);

  const { code } = await runTs('test/docs/quick-start/cli.ts', {
    args: ['clean-up'],
    env: { DATABASE_URL: database.url },
  });

  const events = await database.query('SELECT type FROM deliveries.events WHERE NOT audit');
  await database.drop();
  expect({ code, events }).toEqual({ code: 0, events: [{ type: 'old' }] });
}, 60_000);
