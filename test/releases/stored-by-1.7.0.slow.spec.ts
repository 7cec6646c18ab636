// `upgrade.slow.spec.ts` compares the rows and drains them. These tests use the dedupe keys that 1.7.0 has stored.
import { EmailQueue } from 'nest-deliveries/email';
import { until } from '../support/until';
import { type Installation, installationOf } from './support/installation';
import { invoiceAsked, invoiceMailOf, type InvoiceRequest, invoices } from './support/invoices';
import { type Shop, startShop } from './support/shop';

let old: Installation;
let mailQueue: EmailQueue;
let shop: Shop;
const written: InvoiceRequest[] = [];

beforeAll(async () => {
  old = await installationOf('1.7.0');
  mailQueue = (await old.start({ migrate: true, workers: 0 })).module.get(EmailQueue);
  const handler = invoices((request) => void written.push(request));
  shop = await startShop(old.database.url, { migrate: false }, [handler]);
});

afterAll(async () => {
  await shop?.module.close();
  await old.close();
});

const deliveryIds = () =>
  old.database.query(
    `SELECT id FROM deliveries.deliveries WHERE lane = 'invoices' OR channel = 'email.handlers' ORDER BY id`,
  );

describe.each(['invoiced-order', 'open-order'])('the key of %s', (order) => {
  it("is still taken for the handler's events", async () => {
    const before = await deliveryIds();
    await shop.recorder.transaction((tx) => shop.recorder.record(tx, invoiceAsked({ order, click: 'later' })));
    expect(await deliveryIds()).toEqual(before);
  });

  it('is still taken for emails', async () => {
    const before = await deliveryIds();
    await mailQueue.sendMail(invoiceMailOf(order), { dedupeKey: order });
    expect(await deliveryIds()).toEqual(before);
  });
});

it('retries a failed delivery with the first event of its key, and not with a repeat', async () => {
  const { id } = old.fixture.rows.deliveries!.find(({ lane, status }) => lane === 'invoices' && status === 'failed')!;
  await shop.operations.retry(id, { actor: 'test' });
  await until('it has succeeded', async () => (await shop.operations.show(id)).status === 'succeeded');
  expect(written).toEqual([{ order: 'open-order', click: 'first' }]);
});
