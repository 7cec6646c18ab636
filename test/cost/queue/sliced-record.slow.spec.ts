// A call that blocks the event loop for seconds makes the workers' statements time out, and report an outage.
import { Logger } from '@nestjs/common';
import { longWaitMs, MisuseWarnings } from '../../../libs/queue/src/database/transaction/misuse-warnings';
import { rowsPerSlice } from '../../../libs/queue/src/recording/record/slices';
import { scriptedChannel } from '../../support/channels/scripted-channel';
import { useApp } from '../../support/fixture';
import { handlerOf, orderPaid, orders } from '../../support/handlers/handlers';

const fixture = useApp({ database: 'shared' });
const count = rowsPerSlice + 2;

/** How many deliveries were planned in each turn of the event loop. */
let countsPerTurn: number[] = [];
let isNewTurn = true;

function countDelivery(): string {
  if (isNewTurn) {
    countsPerTurn.push(0);
    setImmediate(() => (isNewTurn = true));
  }
  isNewTurn = false;
  countsPerTurn[countsPerTurn.length - 1]! += 1;
  return 'acme';
}

const channel = scriptedChannel({ name: 'parcels', maxAge: '1d' });
const app = fixture.share(() =>
  fixture.start([handlerOf(orderPaid, { name: 'crm', tenant: countDelivery }), channel.type], { workers: 0 }),
);

afterEach(async () => {
  jest.useRealTimers();
  jest.restoreAllMocks();
  countsPerTurn = [];
  await fixture.database.truncate('deliveries.deliveries, deliveries.events');
});

it('a large emit lets the event loop turn, stores each event with its delivery, and gets more time', async () => {
  const allowTime = jest.spyOn(MisuseWarnings.prototype, 'allowTimeFor');
  const recorded = await app().recorder.emit(orders(count));

  expect(Math.max(...countsPerTurn)).toBeLessThan(count);
  expect(allowTime).toHaveBeenCalledTimes(2);
  expect(recorded.filter(({ deliveries }) => deliveries[0]!.state === 'inserted')).toHaveLength(count);
  const [stored] = await fixture.database.query(`
    SELECT count(DISTINCT d.payload)::integer AS count
      FROM deliveries.deliveries d
      JOIN deliveries.events e ON e.id = d.event_id AND e.payload = d.payload AND e.delivery_ids = ARRAY[d.id]`);
  expect(stored).toEqual({ count });
});

it('a large enqueue lets the event loop turn, and stores nothing if its last draft is invalid', async () => {
  const { recorder } = app();
  const draft = {
    payload: {},
    get destination() {
      return countDelivery();
    },
  };
  const drafts = [...Array.from({ length: count }, () => draft), { destination: '', payload: {} }];

  await recorder.transaction((tx) => expect(recorder.enqueue(tx, channel.type, drafts)).rejects.toThrow('destination'));

  expect(countsPerTurn.length).toBeGreaterThan(1);
  expect(await fixture.deliveries()).toEqual([]);
});

it('a wait beside a large call is only taken for a deadlock when that call has had its time', () => {
  jest.useFakeTimers();
  const warn = jest.spyOn(Logger.prototype, 'warn').mockImplementation(() => undefined);
  const warnings = new MisuseWarnings();
  warnings.watchCall({ name: 'recorder.emit', site: {} });
  const end = warnings.watchWaitForStatements();
  warnings.allowTimeFor(100_000);

  jest.advanceTimersByTime(longWaitMs + 49_000);
  expect(warn).not.toHaveBeenCalled();
  end();
  jest.advanceTimersByTime(1_000);
  expect(warn.mock.calls.map(String)).toEqual([expect.stringContaining('may be deadlocked')]);
});
