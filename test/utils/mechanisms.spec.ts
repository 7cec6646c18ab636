import { BoundedMap, BoundedSet, KeyedMutex, Semaphore, singleFlight, withTimeout } from '../../libs/utils/src';

/** Tasks that note their start, and run until the test ends them. */
function gatedTasks() {
  const started: string[] = [];
  const gates = new Map<string, (error?: Error) => void>();
  const task = (name: string) => () =>
    new Promise<string>((resolve, reject) => {
      started.push(name);
      gates.set(name, (error) => (error ? reject(error) : resolve(name)));
    });
  const end = async (name: string, error?: Error) => {
    gates.get(name)!(error);
    await new Promise(setImmediate);
  };
  return { started, task, end };
}

test('a bounded map or set evicts its oldest entry only when it grows past its size', () => {
  const map = new BoundedMap<string, number>(2).set('a', 1).set('b', 2).set('a', 3);
  const set = new BoundedSet<string>(2).add('a').add('b').add('a');
  expect([...map.keys(), ...set]).toEqual(['a', 'b', 'a', 'b']);

  expect([...map.set('c', 4).keys(), ...set.add('c')]).toEqual(['b', 'c', 'b', 'c']);
});

test('a semaphore gives the permit of a failed task to the task that has waited longest', async () => {
  const { started, task, end } = gatedTasks();
  const semaphore = new Semaphore(2);
  const results = ['a', 'b', 'c', 'd'].map((name) => semaphore.run(task(name)).catch(() => 'failed'));
  expect(started).toEqual(['a', 'b']);

  await end('b', new Error('failed'));
  expect(started).toEqual(['a', 'b', 'c']);

  for (const name of ['a', 'c', 'd']) await end(name);
  expect(await Promise.all(results)).toEqual(['a', 'failed', 'c', 'd']);
  for (const name of ['e', 'f', 'g']) void semaphore.run(task(name));
  expect(started.slice(4)).toEqual(['e', 'f']);
});

test('a keyed mutex makes a task wait only for earlier tasks with its key', async () => {
  const { started, task, end } = gatedTasks();
  const mutex = new KeyedMutex();
  const results = ['a1', 'a2', 'b1'].map((name) => mutex.run(name[0]!, task(name)).catch(() => 'failed'));
  await new Promise(setImmediate);
  await end('b1');
  expect(started).toEqual(['a1', 'b1']);

  await end('a1', new Error('failed'));
  const last = mutex.run('a', async () => started.push('a3'));
  await new Promise(setImmediate);
  expect(started).toEqual(['a1', 'b1', 'a2']);
  await end('a2');
  expect(await last).toBe(4);
  expect(await Promise.all(results)).toEqual(['failed', 'a2', 'b1']);
});

test('a single flight shares the call in progress, and starts a new one afterwards', async () => {
  const call = singleFlight(async (name: string) => name);

  expect(await Promise.all([call('first'), call('second')])).toEqual(['first', 'first']);
  expect(await call('third')).toBe('third');

  const failing = singleFlight((name: string) => Promise.reject(new Error(name)));
  await expect(failing('first')).rejects.toThrow('first');
  await expect(failing('second')).rejects.toThrow('second');
});

test('withTimeout returns the result of work that ends in time, and undefined for late work', async () => {
  expect(await withTimeout(3_600_000, Promise.resolve('done'))).toBe('done');
  expect(await withTimeout(1, new Promise(() => undefined))).toBeUndefined();
});

test('withTimeout sets no timer with a negative delay, of which Node warns', async () => {
  const set = jest.spyOn(globalThis, 'setTimeout');
  await withTimeout(-0.5, Promise.resolve());
  expect(set.mock.lastCall![1]).toBe(0);
  set.mockRestore();
});

test('withTimeout clears its timer, which keeps the process alive unless ref is false', async () => {
  const [set, clear] = [jest.spyOn(globalThis, 'setTimeout'), jest.spyOn(globalThis, 'clearTimeout')];
  const results = [{}, { ref: false }].map((options) => withTimeout(60_000, Promise.resolve(), options));
  const timers = set.mock.results.map(({ value }) => value as NodeJS.Timeout);
  expect(timers.map((timer) => timer.hasRef())).toEqual([true, false]);
  await Promise.all(results);
  expect(clear.mock.calls.flat()).toEqual(timers);
});
