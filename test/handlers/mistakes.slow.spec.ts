import { Logger } from '@nestjs/common';
import { DeliveryChannel, deliveryEvent, failed, retry, scheduled } from 'nest-deliveries';
import { UnrecoverableError, withFinalErrors } from '../docs/integrations/final-errors';
import { rarePolls } from '../support/deliveries-app';
import { until } from '../support/until';
import { batchHandler, views } from './batches/support';
import { handlerOf, orderPaid, useHandlers } from '../support/handlers/handlers';

const fixture = useHandlers();
const order = orderPaid({ orderId: '1' });
const crm = handlerOf(orderPaid, { name: 'crm' });

const warnings = (about: RegExp) =>
  jest
    .spyOn(Logger.prototype, 'warn')
    .mock.calls.map(([entry]) => String(entry))
    .filter((entry) => about.test(entry));

beforeEach(() => jest.spyOn(Logger.prototype, 'warn').mockClear());

describe('an option of another queue', () => {
  it.each([
    ['attempts', 'Write maxAttempts'],
    ['backoff', "Write retry: { first: '5s', max: '1h' }"],
    ['jobId', 'dedupeKey'],
    ['removeOnComplete', 'retention'],
    ['limiter', 'perSecond'],
    ['repeat', 'scheduled('],
    ['retryLimit', 'Write maxAttempts, and add 1'],
    ['expireInSeconds', "Write sendTimeout: '15m'"],
    ['startAfter', 'notBefore'],
    ['singletonKey', 'latestOnly'],
    ['deadLetter', 'gaveUp('],
    ['timeZone', 'Pass it to scheduled(…)'],
    ['disabled', 'Pass it to scheduled(…)'],
  ])('%s stops the start, and the error says what to write', async (option, advice) => {
    const start = fixture.start([handlerOf(orderPaid, { name: 'crm', [option]: 1 })]);
    await expect(start).rejects.toThrow(`Handler "crm" (Provider.handle): there is no option "${option}". `);
    await expect(start).rejects.toThrow(advice);
  });

  it.each([
    ['name', "Put it into the handler's options"],
    ['utcOffset', "timeZone: 'Etc/GMT-2'"],
    ['waitForCompletion', "a schedule's runs never overlap"],
  ])('%s of @Cron() in scheduled(…) stops the start, and the error says what to write', async (option, advice) => {
    const start = fixture.start([handlerOf(scheduled('@daily', { [option]: 1 }), { name: 'report' })]);
    await expect(start).rejects.toThrow(`scheduled(…) has no option "${option}"`);
    await expect(start).rejects.toThrow(advice);
  });

  describe('in a call', () => {
    const app = fixture.share(() => fixture.start([crm], rarePolls));

    it('is refused as an argument of emit, record or the event, and the transaction stays usable', async () => {
      const { recorder } = app();
      const loose: any = recorder;
      await expect(loose.emit(order, { delay: 60_000 })).rejects.toThrow(
        /^emit\(…\) has no option "delay".* Write delay or notBefore in @DeliveryHandler/,
      );
      await expect(loose.emit([order], { runAt: new Date() })).rejects.toThrow('emit(…) has no option "runAt"');
      expect(() => orderPaid({ orderId: '1' }, { attempts: 3 } as object)).toThrow(
        /^The event "order_paid" has no option "attempts".* Write maxAttempts/,
      );
      await recorder.transaction(async (tx) => {
        await expect(loose.record(tx, order, { jobId: 'a' })).rejects.toThrow(
          /^record\(…\) has no option "jobId".*dedupeUntil/,
        );
        await recorder.record(tx, order);
      });
      expect(await fixture.ended()).toHaveLength(1);
    });

    it('is not seen in the further arguments of map, nor in an actor or a subject', async () => {
      const { recorder } = app();
      await Promise.all([order].map((...all) => (recorder as any).emit(...all)));
      await recorder.emit([{ orderId: '2' }].map(orderPaid as (payload: { orderId: string }) => typeof order));
      await recorder.emit(orderPaid({ orderId: '3' }, { actor: 'ada', subject: '3' }));
      expect(await fixture.ended()).toHaveLength(3);
    });
  });
});

describe('a declared event that reaches no handler', () => {
  const orderShipped = deliveryEvent('order_shipped');
  const { NODE_ENV } = process.env;
  afterEach(() => void (process.env.NODE_ENV = NODE_ENV));

  async function emitTwice(event: { type: string }) {
    const debug = jest.spyOn(Logger.prototype, 'debug').mockImplementation();
    debug.mockClear();
    const app = await fixture.start([crm]);
    await app.recorder.emit(event);
    await app.recorder.emit(event);
    await until('it is logged', () => warnings(/no delivery/).length + debug.mock.calls.length > 0);
    return warnings(/no delivery/);
  }

  it('gets one warning that names providers', async () => {
    expect(await emitTwice(orderShipped())).toEqual([
      expect.stringMatching(/^Event "order_shipped" caused no delivery.* add its class to the providers of a module/),
    ]);
  });

  it('gets none in production', async () => {
    process.env.NODE_ENV = 'production';
    expect(await emitTwice(orderShipped())).toEqual([]);
  });

  it('gets none if it was not declared, because channels may ignore events', async () => {
    expect(await emitTwice({ type: 'never_declared' })).toEqual([]);
  });
});

describe('an outcome that is thrown', () => {
  const once = { maxAttempts: 2, name: 'crm' };

  it.each([
    [failed('no_account'), 'failed'],
    [retry(503), 'retry'],
  ])('%j is retried like an error, and the log says to return it', async (outcome, name) => {
    const { recorder } = await fixture.start([handlerOf(orderPaid, once, () => Promise.reject(outcome))]);
    await recorder.emit(order);
    expect(await fixture.ended()).toMatchObject([{ status: 'failed', attempts: 2 }]);
    expect(fixture.errors[0]).toContain(
      `An outcome counts only if it is returned. Write return ${name}(…) instead of throw`,
    );
  });

  it('is explained for a channel too', async () => {
    @DeliveryChannel({ name: 'parcels', maxAge: '1d', maxAttempts: 2 })
    class Parcels {
      deliveries = () => [{ destination: 'depot', payload: {} }];
      send = () => Promise.reject(failed('no_address'));
    }
    await (await fixture.start([Parcels])).recorder.emit(order);
    expect(await fixture.ended()).toMatchObject([{ status: 'failed', attempts: 2 }]);
    expect(warnings(/outcome counts/)).toEqual([expect.stringMatching(/^Parcels\.send .* Write return failed\(…\)/)]);
  });
});

it.each([false, true])('the recipe for final errors fails at once, with transactional: %s', async (transactional) => {
  const errors = { 1: new UnrecoverableError('no_account'), 2: new Error('The CRM is down') };
  const handler = handlerOf(orderPaid, { name: 'crm', maxAttempts: 2, transactional }, ({ orderId }) => {
    throw errors[orderId as '1' | '2'];
  });
  const { recorder } = await fixture.start([handler], { handlers: { around: withFinalErrors } });
  await recorder.emit([order, orderPaid({ orderId: '2' })]);
  expect(await fixture.ended()).toMatchObject([
    { status: 'failed', attempts: 1, error: 'no_account' },
    { status: 'failed', attempts: 2, error: 'Error' },
  ]);
});

it("the recipe for final errors doesn't fail the other payloads of a batch", async () => {
  const { provider, calls } = batchHandler({ batchSize: 10, tenant: 'all' }, (payloads) => {
    if (payloads.some(({ n }) => n === 1)) throw new UnrecoverableError('no_account');
  });
  const { recorder } = await fixture.start([provider], { handlers: { around: withFinalErrors } });
  await recorder.emit(views(3));
  await fixture.ended();
  expect(calls[0]).toEqual([0, 1, 2]);
  expect(await fixture.rows()).toMatchObject([
    { status: 'succeeded' },
    { status: 'failed', attempts: 2, last_error: 'no_account' },
    { status: 'succeeded' },
  ]);
});
