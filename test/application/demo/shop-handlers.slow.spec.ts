import { rm } from 'node:fs/promises';
import type { Type } from '@nestjs/common';
import { EmailModule } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { applicationMigrations } from '../../../migrations/application';
import { messageKinds } from '../../../src/mail/message-kinds';
import { Notifier } from '../../../src/notifications/notifier';
import { orderPlaced } from '../../../src/orders/order-placed';
import { DailyReport } from '../../../src/shop/daily-report';
import { ReportsController } from '../../../src/shop/reports.controller';
import { StoreReports } from '../../../src/shop/store-reports';
import { ExportFiles } from '../../../src/shop/export-files';
import { InvoiceApologies } from '../../../src/shop/invoice-apologies';
import { Invoices } from '../../../src/shop/invoices';
import { OrderExport } from '../../../src/shop/order-export';
import { useApplications } from '../../support/handlers/named-applications';

const fixture = useApplications();

async function start(...providers: Type[]) {
  const { sink } = await fixture.mail();
  const emails = EmailModule.forRoot({
    url: sink.url,
    from: { name: 'The shop', address: 'orders@shop.example' },
    kinds: messageKinds,
  });
  const { module, dataSource } = await fixture.start('shop', [DailyReport, ...providers], {
    imports: [emails, DeliveriesTestingModule],
  });
  await dataSource.transaction(async (tx) => {
    for (const Migration of applicationMigrations) await new Migration().up(tx.queryRunner!);
  });
  const [account] = await fixture.database.query<{ id: string }>(
    `INSERT INTO accounts (handle) VALUES ('ada') RETURNING id`,
  );
  return { module, sink, tester: module.get(DeliveriesTester), accountId: account!.id };
}

it("apologizes once for a failed invoice, even if an operator's retry fails", async () => {
  const { tester, accountId } = await start(Invoices, InvoiceApologies, Notifier);
  await tester.recorder.emit(orderPlaced({ number: 7, item: 'a gift card', accountId }));
  const [invoice] = await tester.settled();

  await tester.operations.retry(invoice!.id, { actor: 'operator' });
  await tester.settled();

  expect(await tester.recordedFor('invoice-apology', { status: 'succeeded' })).toHaveLength(2);
  expect(await fixture.database.query('SELECT kind, data FROM notifications')).toEqual([
    { kind: 'invoice_delayed', data: { number: 7, item: 'a gift card' } },
  ]);
});

it('emails the orders of the last day on request, and once a day', async () => {
  const { tester, sink, accountId } = await start();
  await fixture.database.query(
    `INSERT INTO orders (account_id, item, status, placed_at)
     SELECT $1, 'a lamp', status, now() - age::interval
       FROM (VALUES ('placed', '1 h'), ('refunded', '20 h'), ('refunded', '30 h')) AS o (status, age)`,
    [accountId],
  );

  await tester.operations.runNow('daily-report', { actor: 'operator' });
  await tester.drain();
  expect(sink.at('owner@shop.example')[0]!.text).toMatch(/Orders: 2\s+Refunded: 1/);

  await tester.drain({ until: '25h' });
  expect(sink.arrivals[1]!.text).toMatch(/the day that ended on .* 06:00/);
});

it("emails a store's report at the time that its owner has chosen, until they stop it", async () => {
  const { module, tester, sink, accountId } = await start(StoreReports);
  const page = new ReportsController(module.get(StoreReports));
  await expect(page.change('acme', { time: '25:00', timeZone: 'UTC' })).rejects.toThrow('The time must be');
  await expect(page.change('acme', { time: '07:05', timeZone: 'Tokyo' })).rejects.toThrow('The time zone must be');
  await expect(page.change('nobody', { time: '07:05', timeZone: 'UTC' })).rejects.toThrow('no such store');
  await page.change('acme', { time: '07:05', timeZone: ' “asia/tokyo”\u200b' });
  expect(await page.show()).toMatch(/is due on .* 07:05.*value="07:05".*value="Asia\/Tokyo"/s);
  await fixture.database.query(
    `INSERT INTO orders (account_id, item, store) SELECT $1, 'a lamp', unnest(ARRAY['acme', 'acme', 'hooli'])`,
    [accountId],
  );

  await tester.drain({ until: '1d' });
  await page.change('acme', { stop: 'true' });
  await tester.drain({ until: '1d' });
  expect(sink.at('acme@stores.example').map(({ text }) => text)).toEqual([
    expect.stringMatching(/the day that ended on .* 07:05.*Orders: 2/s),
  ]);
});

it('stops an export when it is cancelled, and writes no further order', async () => {
  const { module, tester, accountId } = await start(OrderExport, ExportFiles);
  await fixture.database.query(`INSERT INTO orders (account_id, item) SELECT $1, 'a lamp' FROM generate_series(1, 3)`, [
    accountId,
  ]);
  const exports = module.get(OrderExport);
  const eventId = await exports.start();
  const writes = jest
    .spyOn(module.get(ExportFiles), 'write')
    .mockImplementation(() => exports.cancel(eventId).then(() => 0));

  expect(await tester.drain()).toMatchObject([{ outcome: 'lost' }]);
  expect([(await exports.find(eventId)).status, writes.mock.calls.length]).toEqual(['cancelled', 1]);
});

it('exports each order once, although an attempt fails after it has written a part', async () => {
  const { module, tester, accountId } = await start(OrderExport, ExportFiles);
  const place = (items: string[]) =>
    fixture.database.query('INSERT INTO orders (account_id, item) SELECT $1, unnest($2::text[])', [accountId, items]);
  await place(['a lamp', 'thé', 'a kite']);
  const [exports, files] = [module.get(OrderExport), module.get(ExportFiles)];
  const write = files.write.bind(files);
  const writes = jest
    .spyOn(files, 'write')
    .mockImplementationOnce(write)
    .mockImplementationOnce((...given) => write(...given).then(() => Promise.reject(new Error('crash'))));
  const eventId = await exports.start();
  await place(['a later one']);

  await tester.settled();

  const { id, attempts, output } = await exports.find(eventId);
  fixture.onCleanup(() => rm(`.data/exports/${id}`));
  const lines = String(await files.read(id))
    .trim()
    .split('\n');
  expect(lines.map((line) => JSON.parse(line).item)).toEqual(['a lamp', 'thé', 'a kite']);
  expect([attempts, output?.percent, writes.mock.calls.length]).toEqual([2, 100, 4]);
});
