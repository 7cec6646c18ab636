// Sends an email whose template doesn't exist, and prints the stored error. Argument: the URL of the database.
import { MailerModule } from '@nestjs-modules/mailer';
import { HandlebarsAdapter } from '@nestjs-modules/mailer/adapters/handlebars.adapter';
import { deliveryEvent } from 'nest-deliveries';
import { EmailHandler, EmailModule } from 'nest-deliveries/email';
import { startDeliveriesApp } from '../../support/deliveries-app';
import { until } from '../../support/until';

const wanted = deliveryEvent('wanted');

class Letters {
  @EmailHandler(wanted, { name: 'letters' })
  letter() {
    return { to: 'ada@example.com', template: 'no-such-template' };
  }
}

async function main(database: string): Promise<void> {
  const template = { dir: __dirname, adapter: new HandlebarsAdapter() };
  const imports = [MailerModule.forRoot({ transport: { jsonTransport: true }, template }), EmailModule.forRoot()];
  const app = await startDeliveriesApp(database, [Letters], { imports, sendTimeout: '20s', lease: '25s' });
  await app.recorder.transaction((tx) => app.recorder.record(tx, wanted()));
  const sql = 'SELECT last_error FROM deliveries.deliveries';
  const error = await until('it was attempted', async () => (await app.dataSource.query(sql))[0].last_error);
  process.stdout.write(`Stored: ${error}\n`);
  await app.close();
}

void main(process.argv[2]!);
