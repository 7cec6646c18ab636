import { Cached } from '../../../libs/operations/src/core/cached';

beforeEach(() => jest.useFakeTimers());
afterEach(() => jest.useRealTimers());

/** A fake database that answers 1, 2, 3 …, each time the test lets it. */
function counter() {
  const waiting: ((failure?: Error) => void)[] = [];
  let asked = 0;
  const ask = (): Promise<number> => {
    const answer = (asked += 1);
    return new Promise((resolve, reject) => waiting.push((failure) => (failure ? reject(failure) : resolve(answer))));
  };
  const answer = async (failure?: Error): Promise<void> => {
    waiting.shift()!(failure);
    await jest.advanceTimersByTimeAsync(0);
  };
  return { ask, answer, asked: () => asked };
}

const cached = (): Cached<number> => new Cached<number>(2_000, 10_000);

it('runs one query for concurrent callers, and none while the result is fresh', async () => {
  const cache = cached();
  const { ask, answer, asked } = counter();
  const both = Promise.all([cache.get('', ask), cache.get('', ask)]);
  await answer();
  expect(await both).toEqual([1, 1]);
  await jest.advanceTimersByTimeAsync(1_999);
  expect([await cache.get('', ask), asked()]).toEqual([1, 1]);
});

it('returns the old result while it refreshes it once, and then the new one', async () => {
  const cache = cached();
  const { ask, answer, asked } = counter();
  void cache.get('', ask);
  await answer();
  await jest.advanceTimersByTimeAsync(5_000);
  expect([await cache.get('', ask), await cache.get('', ask), asked()]).toEqual([1, 1, 2]);
  await answer();
  expect([await cache.get('', ask), asked()]).toEqual([2, 2]);
});

it('waits for a new result if the last one is too old', async () => {
  const cache = cached();
  const { ask, answer } = counter();
  void cache.get('', ask);
  await answer();
  await jest.advanceTimersByTimeAsync(10_000);
  const late = cache.get('', ask);
  await answer();
  expect(await late).toBe(2);
});

it('reports an error only to callers that waited for it', async () => {
  const cache = cached();
  const { ask, answer, asked } = counter();
  const first = cache.get('', ask);
  await Promise.all([expect(first).rejects.toThrow('down'), answer(new Error('down'))]);
  void cache.get('', ask);
  await answer();
  await jest.advanceTimersByTimeAsync(5_000);
  expect(await cache.get('', ask)).toBe(2);
  await answer(new Error('down'));
  expect([await cache.get('', ask), asked()]).toEqual([2, 4]);
});

it('ignores a result that was requested before forget()', async () => {
  const cache = cached();
  const { ask, answer } = counter();
  void cache.get('', ask);
  await answer();
  await jest.advanceTimersByTimeAsync(5_000);
  void cache.get('', ask);
  cache.forget();
  await answer();
  const next = cache.get('', ask);
  await answer();
  expect(await next).toBe(3);
});
