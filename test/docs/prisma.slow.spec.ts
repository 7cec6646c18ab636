// Runs the module for Prisma of docs/reference/transactions.md.
import { DeliveryRecorder } from 'nest-deliveries';
import { startApp } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { AccountsService } from './prisma/accounts.service';
import { AppModule } from './prisma/app.module';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const app = fixture.share(async () => {
  await database.query(`
    CREATE TABLE account (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), handle text NOT NULL);
    CREATE TABLE credits (account_id text, amount int)`);
  const environment = jest.replaceProperty(process, 'env', { ...process.env, DATABASE_URL: database.url });
  return fixture.keep(await startApp({ imports: [AppModule] }).finally(() => environment.restore()));
});

afterEach(() => database.query('DELETE FROM account; DELETE FROM credits; DELETE FROM deliveries.deliveries'));

it("saves an account with its event, and runs the handler in Prisma's transaction", async () => {
  await app().get(AccountsService).signUp('ada');

  expect(await fixture.ended()).toMatchObject([{ lane: 'credits', status: 'succeeded' }]);
  const credits = 'SELECT handle, amount FROM credits JOIN account ON account.id::text = account_id';
  expect(await database.query(credits)).toEqual([{ handle: 'ada', amount: 100 }]);
});

it('saves neither if the transaction around the call fails', async () => {
  const request = app()
    .get(DeliveryRecorder)
    .transaction(async () => {
      await app().get(AccountsService).signUp('bob');
      throw new Error('The payment failed');
    });

  await expect(request).rejects.toThrow('The payment failed');
  expect([await database.query('TABLE account'), await fixture.deliveries()]).toEqual([[], []]);
});
