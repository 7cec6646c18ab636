// Sends the queued emails in a database with default settings, and prints the peak of its memory and its log.
// Arguments: the URLs of the database and the relay, and the options `encryptionKeys` and `from`.
import { ScheduleModule } from '@nestjs/schedule';
import { DeliveriesModule } from 'nest-deliveries';
import { EmailModule, nodemailerTransport } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { DataSource } from 'typeorm';
import { hostDatabase, startApp } from '../../support/deliveries-app';
import { until } from '../../support/until';

async function main(database: string, url: string, encryptionKeys: string, from: string): Promise<void> {
  const email = EmailModule.forRoot({ encryptionKeys, from, transport: nodemailerTransport(createTransport(url)) });
  const before = process.memoryUsage.rss();
  const app = await startApp({
    imports: [hostDatabase(database), ScheduleModule.forRoot(), DeliveriesModule.forRoot(), email],
  });
  const pending = () => app.get(DataSource).query(`SELECT FROM deliveries.deliveries WHERE status = 'pending'`);
  await until('none is pending', async () => (await pending()).length === 0, 600_000);
  process.stdout.write(`${JSON.stringify({ before, peak: process.resourceUsage().maxRSS * 1_024 })}\n`);
  await app.close();
}

void main(process.argv[2]!, process.argv[3]!, process.argv[4]!, process.argv[5]!);
