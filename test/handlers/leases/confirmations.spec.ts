// Races of a few milliseconds, which the other specs meet only by chance.
import { Confirmations } from '../../../libs/queue/src/recording/lease/confirmations';
import { TransactionEnds } from '../../../libs/queue/src/recording/lease/transaction-ends';
import { until } from '../../support/until';

const ended = () => [{ has_ended: true }];

function confirming(answer: (count: number) => unknown) {
  const asked: string[] = [];
  const database = { query: async (_: string, __: unknown, { xids }: { xids: string }) => answer(asked.push(xids)) };
  const onEnded = jest.fn();
  const confirmations = new Confirmations(database as never, onEnded);
  stops.push(() => confirmations.stop());
  const confirmed = () => until('it is confirmed', () => onEnded.mock.calls.length > 0);
  return { confirmations, asked, onEnded, confirmed };
}

const eventOf = (xid?: string): any => ({ xid, token: 't', deliveries: [{ id: 'd' }], askedAt: performance.now() });

const stops: (() => void)[] = [];
afterEach(() => stops.splice(0).forEach((stop) => stop()));

it('asks again after PostgreSQL has not answered', async () => {
  const { confirmations, asked, confirmed } = confirming((count) =>
    count === 1 ? Promise.reject(new Error()) : ended(),
  );
  confirmations.add(eventOf('7'), 0);
  await confirmed();
  expect(asked).toEqual(['{7}', '{7}']);
});

it('does not trust an answer from before the record has named its transaction', async () => {
  const event = eventOf();
  const { confirmations, asked, onEnded, confirmed } = confirming(() => ((event.xid = '7'), ended()));
  confirmations.add(event, 0);
  await confirmed();
  expect([asked, onEnded.mock.calls.length]).toEqual([['{NULL}', '{7}'], 1]);
});

it('hurries at a shutdown only for records that have named their transaction', async () => {
  const { confirmations, asked, confirmed } = confirming(ended);
  for (const xid of [undefined, '7']) confirmations.add(eventOf(xid), performance.now() + 60_000);
  confirmations.hurry();
  await confirmed();
  expect(asked).toEqual(['{7}']);
});

it('follows no client that hides its replies, such as pg-native', () => {
  expect(TransactionEnds.of({} as never)).toBeUndefined();
});
