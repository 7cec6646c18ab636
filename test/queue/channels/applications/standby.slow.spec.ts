import { DeliveryCleaner, DeliveryDrainer, deliveryEvent, DeliveryWorkers, scheduled } from 'nest-deliveries';
import { EmailQueue } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { queueImports, reset } from '../../../support/channels/email-queue';
import { Letters } from '../../../support/channels/letters';
import { compileDeliveriesApp } from '../../../support/deliveries-app';
import { handlerOf, orderPaid, orders } from '../../../support/handlers/handlers';
import { emailHandlerOf, report } from '../../../support/handlers/named-applications';
import { until } from '../../../support/until';
import { useEnvironments } from './support';

const fixture = useEnvironments();
const { deploy } = fixture;
const laptop = { application: 'script', env: 'none' } as const;
const lettersWritten = deliveryEvent<string[]>('letters_written');

let ran: string[];
beforeEach(() => void (ran = []));
const handlerOn = (host: string, name = 'crm', options = {}) =>
  handlerOf(orderPaid, { name, ...options }, () => void ran.push(`${name} on ${host}`));
const runs = () => [...new Set(ran)].toSorted();

describe('a process outside production, beside a live production process,', () => {
  it('records emails, sends none, and says so once', async () => {
    const relay = (host: string) => queueImports(() => void ran.push(host));
    const production = await deploy([], { imports: relay('production') });
    const script = await deploy([], { ...laptop, imports: relay('laptop') });
    for (const { module } of [production, script]) {
      for (let count = 0; count < 10; count += 1) await module.get(EmailQueue).sendMail(reset);
      await report(script);
    }
    await fixture.reach(20);
    expect(runs()).toEqual(['production']);
    expect(fixture.log).toEqual([expect.stringMatching(/NODE_ENV is not "production".*handler "email-queue"/)]);
  });

  it('runs only the handlers and channels that production lacks, with or without a recorded lease', async () => {
    const ordered = { orderingKey: () => 'all' };
    const shared = (host: string) => [handlerOn(host), handlerOn(host, 'ledger', ordered), Letters];
    const production = await deploy(shared('production'));
    const script = await deploy([...shared('laptop'), handlerOn('laptop', 'draft')], laptop);
    for (const order of orders(10)) await script.recorder.emit(order);
    await script.recorder.emit(lettersWritten(['a', 'b', 'c']));
    await fixture.reach(33);
    expect(runs()).toEqual(['crm on production', 'draft on laptop', 'ledger on production']);
    expect(production.module.get(Letters).arrived).toHaveLength(3);
  });

  it('sends only the emails of the email handlers that production lacks', async () => {
    const [own, other] = [await fixture.mail(), await fixture.mail()];
    await deploy([emailHandlerOf('receipt')], other.withEmail());
    const script = await deploy([emailHandlerOf('receipt'), emailHandlerOf('draft')], {
      ...laptop,
      ...own.withEmail(),
    });
    for (const order of orders(5)) await script.recorder.emit(order);
    await fixture.reach(10);
    expect([own.sink.arrivals.length, other.sink.arrivals.length]).toEqual([5, 5]);
  });

  it('changes no schedule and no setting of a handler', async () => {
    const nightly = (expression: string, maxAge: '1h' | '2h') =>
      handlerOf(scheduled(expression, { timeZone: 'UTC' }), { name: 'nightly', maxAge });
    const stored = () =>
      fixture.database.query(
        'SELECT s.expression, s.version, h.settings FROM deliveries.delivery_schedules s, deliveries.delivery_handlers h',
      );
    await deploy([nightly('0 3 1 1 *', '1h')]);
    const before = await stored();
    const script = await deploy([nightly('* * * * *', '2h')], { env: 'none' });
    await script.module.get(DeliveryDrainer).drain();
    expect(await stored()).toEqual(before);
  });

  it('neither drains, sends by hand nor cleans up between two drains of a serverless production', async () => {
    const cron = await deploy([handlerOn('production')], { workers: 0 });
    await cron.recorder.emit(orders(1)[0]!);
    await cron.module.get(DeliveryDrainer).drain();
    await cron.close();
    await fixture.advance('30m');

    const script = await deploy([handlerOn('laptop')], { ...laptop, workers: 0, retention: { succeeded: '1m' } });
    await script.recorder.emit(orders(1)[0]!);
    expect(await script.module.get(DeliveryDrainer).drain()).toMatchObject({ succeeded: 0, complete: true });
    expect(await script.module.get(DeliveryWorkers).sendDue()).toBeUndefined();
    await script.module.get(DeliveryCleaner).runOnce();
    expect(await fixture.rows()).toMatchObject([{ status: 'succeeded' }, { status: 'pending', attempts: 0 }]);
  });

  it('applies the option paused only when it takes over, as on a fresh snapshot', async () => {
    const yearly = handlerOf(scheduled('0 0 1 1 *', { timeZone: 'UTC' }), { name: 'yearly' });
    const pauses = () => fixture.database.query('SELECT FROM deliveries.delivery_pauses');
    const production = await deploy([handlerOn('production'), yearly]);
    const script = await deploy([handlerOn('laptop'), yearly], { ...laptop, paused: true });
    await script.module.get(DeliveryDrainer).drain();
    await script.module.get(DeliveryWorkers).sendDue();
    expect(await pauses()).toEqual([]);

    await production.close();
    await script.recorder.emit(orders(1)[0]!);
    await report(script);
    await until('it has paused', async () => (await pauses()).length > 0);
    await script.module.get(DeliveryDrainer).drain();
    expect(ran).toEqual([]);
  });

  it('stands by from its start, and takes over when production has stopped', async () => {
    const production = await deploy([handlerOn('production'), Letters]);
    const script = await deploy([handlerOn('laptop'), Letters], laptop);
    await production.close();
    await script.recorder.emit(orders(1)[0]!);
    await script.recorder.emit(lettersWritten(['a']));
    await report(script);
    await fixture.reach(2);
    expect(runs()).toEqual(['crm on laptop']);
  });

  it('can neither start nor reset the tables with the testing kit', async () => {
    const production = await deploy([handlerOn('production')], { workers: 0 });
    await production.recorder.emit(orders(1)[0]!);
    const imports = [DeliveriesTestingModule];
    const refusal = /production process.*apps\/main.*own database/;
    await expect(deploy([handlerOn('laptop')], { ...laptop, imports })).rejects.toThrow(refusal);
    const unstarted = fixture.keep(await compileDeliveriesApp(fixture.database.url, [], { imports }));
    await expect(unstarted.get(DeliveriesTester).reset()).rejects.toThrow(refusal);
    expect(await fixture.rows()).toMatchObject([{ status: 'pending', attempts: 0 }]);
  });

  it('stands by from its next report if it was there first, and takes over when production has stopped', async () => {
    const inHalfADay = `0 ${(new Date().getUTCHours() + 12) % 24} * * *`;
    const nightly = handlerOf(scheduled(inHalfADay, { timeZone: 'UTC' }), { name: 'nightly' });
    const script = await deploy([handlerOn('laptop'), Letters, nightly], laptop);
    const production = await deploy([handlerOn('production'), Letters, nightly]);
    await report(script);
    for (const order of orders(10)) await script.recorder.emit(order);
    await fixture.reach(10);
    expect(runs()).toEqual(['crm on production']);

    await production.close();
    await fixture.advance('13h');
    await script.recorder.emit(orders(1)[0]!);
    await script.recorder.emit(lettersWritten(['a']));
    await report(script);
    await fixture.reach(13);
    expect(runs()).toEqual(['crm on laptop', 'crm on production']);
  });
});

it('resets the tables of tests that run with NODE_ENV=production', async () => {
  const { module, recorder } = await deploy([handlerOn('test')], { imports: [DeliveriesTestingModule] });
  await recorder.emit(orders(1)[0]!);
  await module.get(DeliveriesTester).reset();
  expect(await fixture.rows()).toEqual([]);
});

it('runs what a production process only records', async () => {
  const api = await deploy([handlerOn('production'), Letters], { run: [] });
  await deploy([handlerOn('worker'), Letters], { application: 'worker', env: 'none' });
  await api.recorder.emit(orders(1)[0]!);
  await api.recorder.emit(lettersWritten(['a']));
  await fixture.reach(2);
  expect(fixture.log).toEqual([]);
});
