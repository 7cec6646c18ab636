import { runCommand } from '../support/operators/commands';
import { useNeighbours } from './support/neighbours';

const { databaseAt } = useNeighbours();

it.each([
  ['hello@shop.example', true],
  [null, false],
])('takes the default sender %j in a report of 2.0.0 for a transport: %s', async (sender, found) => {
  const database = await databaseAt(77);
  const id = crypto.randomUUID();
  const process = { id, application: 'shop', host: 'a', pid: 1, libraryVersion: '2.0.0', isProduction: false };
  const work = { age: 0, livesFor: 180_000, recorded: {}, channels: ['email.handlers'], handlers: [] };
  await database.query('SELECT deliveries.report_process($1)', [{ ...process, ...work }]);
  await database.query('SELECT deliveries.report_email_sender($1, $2)', [id, sender]);

  expect(await runCommand(['migrate'], database.url)).toMatchObject({ code: 0 });

  expect(await database.query('SELECT deliveries.has_email_transport() AS found')).toEqual([{ found }]);
});
