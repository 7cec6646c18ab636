import { WakeUps } from '../../../../libs/queue/src';

beforeEach(() => jest.useFakeTimers());
afterEach(() => jest.useRealTimers());

/**
 * The wake-ups of a process without workers.
 *
 * @param takes how long PostgreSQL needs for a notification, in ms
 */
function recorder(takes = 0) {
  /** The number of deliveries in each notification that was sent. */
  const sent: number[] = [];
  const query = async (_name: string, _text: string, [, payload]: string[]) => {
    if (takes > 0) await new Promise((resolve) => setTimeout(resolve, takes));
    sent.push(JSON.parse(payload!).work[0].count);
  };
  const queue = { connection: {}, options: { schema: 'deliveries', listen: true, pollInterval: 1_000 } };
  const wakeUps = new WakeUps({ query } as never, queue as never);
  async function commit(count: number, every: number) {
    for (let n = 0; n < count; n += 1) {
      wakeUps.committed([{ channel: 'mail', path: 'plain', count: 1 }]);
      await jest.advanceTimersByTimeAsync(every);
    }
  }
  return { wakeUps, sent, commit };
}

it('sends five notifications in a row at once, and combines those that follow', async () => {
  const { sent, commit } = recorder();
  for (let burst = 0; burst < 2; burst += 1) {
    await commit(8, 0);
    expect(sent).toEqual([1, 1, 1, 1, 1]);
    await jest.advanceTimersByTimeAsync(60_000);
    expect(sent.splice(0)).toEqual([1, 1, 1, 1, 1, 3]);
  }
});

it('sends 100 notifications a second after those, and loses no commit', async () => {
  const { sent, commit } = recorder();
  await commit(1_000, 2);
  expect(sent).toHaveLength(5 + 200);
  expect(sent.reduce((sum, count) => sum + count)).toBe(1_000);
});

it('a shutdown waits for a notification that follows the running one', async () => {
  const { wakeUps, sent, commit } = recorder(5);
  await commit(3, 0);
  const atStop = wakeUps.stop().then(() => [...sent]);
  await jest.advanceTimersByTimeAsync(10);
  expect(await atStop).toEqual([1, 2]);
  expect(jest.getTimerCount()).toBe(0);
});

it('calls for handlers without room go out four times a second at most, and the last one is not lost', async () => {
  const { wakeUps, sent } = recorder();
  for (let n = 0; n < 3; n += 1) wakeUps.overflow('handlers', ['lane']);
  await jest.advanceTimersByTimeAsync(249);
  expect(sent).toHaveLength(1);
  await jest.advanceTimersByTimeAsync(1);
  expect(sent).toHaveLength(2);
  await jest.advanceTimersByTimeAsync(60_000);
  expect(sent).toHaveLength(2);
});
