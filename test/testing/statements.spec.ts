// A user's test plays hours of retries, so its time depends on the statements of each simulated attempt.
import { deliveryEvent, DeliveryHandler, retry } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { Client } from 'pg';
import { Loop } from '../../libs/queue/src';
import { scriptedChannel } from '../support/channels/scripted-channel';
import { record, useApp } from '../support/fixture';

const fixture = useApp({ database: 'shared' });
const signedUp = deliveryEvent<string>('signed_up');
const edited = deliveryEvent<string>('edited');
const backoff = { first: '10m', max: '10m' } as const;

class Handlers {
  @DeliveryHandler(signedUp, { name: 'crm', retry: backoff })
  crm() {
    return retry(503);
  }

  @DeliveryHandler(edited, { name: 'search', retry: backoff, orderingKey: (key) => key })
  search() {
    return retry(503);
  }
}

const idleChannels = ['fax', 'parcels', 'letters'].map((name) => scriptedChannel({ name, maxAge: '1d' }).type);
const app = fixture.share(() => {
  // Timers start no reports and no polls for operations, whose number would depend on how long the drain takes.
  jest.spyOn(Loop.prototype, 'wake').mockReturnValue(undefined);
  return fixture.start([Handlers, ...idleChannels], { imports: [DeliveriesTestingModule] });
});

it.each([
  ['without ordering keys', signedUp],
  ['with ordering keys', edited],
])('a simulated attempt %s takes at most 30 statements, beside idle channels', async (_, event) => {
  const tester = app().module.get(DeliveriesTester);
  await tester.reset();
  // The check for a copied database is otherwise repeated every second.
  const now = jest.spyOn(performance, 'now').mockReturnValue(performance.now());
  fixture.onCleanup(() => now.mockRestore());
  // A drain has some statements of its own, so the average would rise if random backoffs left it with fewer attempts.
  const random = jest.spyOn(Math, 'random').mockReturnValue(0.5);
  fixture.onCleanup(() => random.mockRestore());
  for (const key of ['a', 'b']) {
    // The deliveries are a minute apart, so that the clock moves for each attempt.
    await tester.clock.advance('1m');
    await record(tester, event(key));
    await tester.drain();
  }
  const query = jest.spyOn(Client.prototype, 'query');
  fixture.onCleanup(() => query.mockRestore());

  const attempts = await tester.drain({ until: '1h' });

  const texts = query.mock.calls.map(([sent]) => (typeof sent === 'string' ? sent : Reflect.get(sent, 'text')));
  // The text that begins a transaction has several statements.
  const statements = texts.flatMap((text: string) => (text.startsWith('BEGIN') ? text.split(';') : [text])).length;
  expect(attempts.length).toBeGreaterThanOrEqual(12);
  expect(statements / attempts.length).toBeLessThanOrEqual(30);
});
