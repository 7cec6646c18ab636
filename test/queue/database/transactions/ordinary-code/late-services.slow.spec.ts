// A mail service that nothing awaits reaches `sendMail` late. If that call rejected, Node would end the process.
import { ClsPluginTransactional, TransactionHost } from '@nestjs-cls/transactional';
import { DeliveriesModule, DeliveryRecorder } from 'nest-deliveries';
import { ClsModule } from 'nestjs-cls';
import { hostDatabase, startApp } from '../../../../support/deliveries-app';
import { useApp } from '../../../../support/fixture';
import { gate } from '../../../../support/until';
import { emailModule, sendMail } from '../atomic/support/emails';
import { outcomeOf } from '../support';

const fixture = useApp();
const { database } = fixture;

it('stores the email of a nested transactional method after Knex has committed', async () => {
  const knex = require('knex')({ client: 'pg', connection: database.url });
  fixture.onCleanup(() => knex.destroy());
  const adapter = {
    connection: knex,
    optionsFactory: () => ({
      wrapWithTransaction: (_options: unknown, work: () => Promise<unknown>, setTx: (tx: unknown) => void) =>
        knex.transaction((tx: unknown) => (setTx(tx), work())),
      getFallbackInstance: () => knex,
    }),
  };
  const cls = ClsModule.forRoot({ plugins: [new ClsPluginTransactional({ adapter })] });
  const deliveries = DeliveriesModule.forRoot({ connection: database.url, run: [] });
  const app = fixture.keep(await startApp({ imports: [cls, deliveries, emailModule()] }));
  const host = app.get(TransactionHost);
  const template = gate();
  let email!: Promise<unknown>;

  await host.withTransaction(() =>
    host.withTransaction(async () => {
      email = outcomeOf(template.passed.then(() => sendMail(app, 'welcome')));
    }),
  );
  template.open();

  expect(await email).toBe('resolved');
  expect(await fixture.rows(`lane = 'email-queue'`)).toHaveLength(1);
});

it.each(['TypeORM', 'pg'])('drops the email after a failed statement of recorder.transaction on %s', async (client) => {
  const modules =
    client === 'pg'
      ? [DeliveriesModule.forRoot({ connection: database.url, run: [] })]
      : [hostDatabase(database.url), DeliveriesModule.forRoot({ run: [] })];
  const app = fixture.keep(await startApp({ imports: [...modules, emailModule()] }));
  let email: unknown;

  const request = app.get(DeliveryRecorder).transaction(async (tx) => {
    await outcomeOf(tx.query('SELECT 1 / 0'));
    email = await outcomeOf(sendMail(app, 'alert'));
  });

  await expect(request).rejects.toThrow(/rolled back|aborted|failed/);
  expect(email).toBe('resolved');
  expect(await fixture.rows('true')).toEqual([]);
});
