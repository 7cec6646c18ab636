import { Logger } from '@nestjs/common';
import { Obstacles } from '../../../libs/queue/src/database/connections/obstacles';
import { Shortages } from '../../../libs/queue/src/database/connections/shortages';
import type { WorkerDatabase } from '../../../libs/queue/src/database/connections/worker-database';
import type { Settlement } from '../../../libs/queue/src/workers/settle/decide-settlement';
import { type OutcomeToWrite, type Settled, Settler } from '../../../libs/queue/src/workers/settle/settler';
import type { HookedWrite } from '../../../libs/queue/src/workers/settle/hooked-write';
import type { SettleRow } from '../../../libs/queue/src/workers/settle/settle-query';
import { gate } from '../../support/until';
import { type Sql, type SqlValues, toQuery } from '../../../libs/queue/src/database/connections/named-sql';

// The tests fake PostgreSQL's answers, because the states that matter last only microseconds on a real server. Tests with a
// real one are in test/queue/races/settle.slow.spec.ts and test/queue/faults.

type Rows = readonly object[];
type Answer = (ids: string[], name: string) => Rows | Promise<Rows>;

/** Returns the given answers in order, and repeats the last one. */
function settlerOn(...answers: Answer[]): { settler: Settler; asked: string[] } {
  const asked: string[] = [];
  const query = async (name: string, sql: Sql<string>, given: SqlValues<string>): Promise<Rows> => {
    const [ids] = toQuery('deliveries', sql, given).values as [string];
    asked.push(name);
    return (answers.length > 1 ? answers.shift()! : answers[0]!)(ids.slice(1, -1).split(','), name);
  };
  const shortages = new Shortages(new Obstacles());
  return { settler: new Settler({ query, shortages } as unknown as WorkerDatabase, 'deliveries'), asked };
}

const successes: Answer = (ids) => [{ ids }];
/** The same answer for each outcome of a batch. */
const all =
  (answer: SettleRow['answer']): Answer =>
  (ids) =>
    ids.map((_, index) => ({ after: index + 1, answer, id: null }));
const failing =
  (code: string): Answer =>
  () =>
    Promise.reject(Object.assign(new Error(code), { code }));

let count = 0;
const outcome = (more: Partial<OutcomeToWrite> = {}): OutcomeToWrite => ({
  id: `delivery ${(count += 1)}`,
  token: 'token',
  attempt: 1,
  settlement: { status: 'succeeded' },
  startedAt: 0,
  giveUpAt: Number.MAX_VALUE,
  ...more,
});
const failure: Settlement = { status: 'failed', attempt: { outcome: 'failed', error: '410' } };
const settled = (settler: Settler, ...outcomes: OutcomeToWrite[]): Promise<Settled['result'][]> =>
  Promise.all(
    outcomes.map(
      (each) => new Promise<Settled['result']>((resolve) => settler.settle(each, ({ result }) => resolve(result))),
    ),
  );

let errors: jest.SpyInstance;
beforeEach(() => (errors = jest.spyOn(Logger.prototype, 'error').mockImplementation(() => undefined)));
afterEach(() => {
  errors.mockRestore();
  jest.useRealTimers();
});

it('pauses claims while more than 2,000 outcomes are waiting', async () => {
  let answer!: () => void;
  const answered = new Promise<void>((resolve) => (answer = resolve));
  const { settler } = settlerOn((ids, name) => answered.then(() => successes(ids, name)));
  const written = [settled(settler, ...Array.from({ length: 2_000 }, () => outcome()))];
  await settler.waitForCapacity();
  written.push(settled(settler, outcome()));
  let hasRoom = false;
  const room = settler.waitForCapacity().then(() => (hasRoom = true));
  // Everything that could free space without an answer has run by then.
  await new Promise((resolve) => setImmediate(resolve));
  expect(hasRoom).toBe(false);
  answer();
  await Promise.all([room, ...written]);
});

it('writes outcomes that can wait with the next one that can’t, or after a short time', async () => {
  jest.useFakeTimers();
  const { settler, asked } = settlerOn(successes);
  const first = settled(settler, outcome({ mayWait: 20 }));
  await jest.advanceTimersByTimeAsync(5);
  await Promise.all([first, settled(settler, outcome())]);
  expect(asked).toHaveLength(1);
  await Promise.all([settled(settler, outcome({ mayWait: 20 })), jest.advanceTimersByTimeAsync(25)]);
  expect(asked).toHaveLength(2);
});

it('writes the outcomes of many ordering keys in two batches that don’t wait for each other', async () => {
  const stalled = gate();
  const { settler } = settlerOn((ids, name) => stalled.passed.then(() => all('settled')(ids, name)), all('settled'));
  const half = () => settled(settler, ...Array.from({ length: 50 }, () => outcome({ chainLease: 60_000 })));
  const [first, second] = [half(), half()];
  expect(new Set(await second)).toEqual(new Set(['settled']));
  stalled.open();
  expect(new Set(await first)).toEqual(new Set(['settled']));
});

it('uses the short statement for plain successes, and checks those that it didn’t settle', async () => {
  const { settler, asked } = settlerOn((ids) => [{ ids: [ids[1]] }], all('gone'));
  expect(await settled(settler, outcome(), outcome(), outcome())).toEqual(['lost', 'settled', 'lost']);
  expect(asked).toEqual(['deliveries_settle_successes', 'deliveries_settle']);
});

it('uses the full statement if a batch contains a delivery twice', async () => {
  const { settler, asked } = settlerOn(all('settled'));
  const first = outcome();
  expect(await settled(settler, first, { ...first, token: 'another' })).toEqual(['settled', 'settled']);
  expect(asked).toEqual(['deliveries_settle']);
});

it.each<[string, Partial<OutcomeToWrite>]>([
  ['has an attempt to write', { settlement: failure }],
  ['claims the next of its key', { chainLease: 60_000 }],
  ['is still being sent', { stillSending: true }],
])('uses the full statement if one of the batch %s', async (_, more) => {
  const { settler, asked } = settlerOn(all('settled'));
  expect(await settled(settler, outcome(), outcome(more))).toEqual(['settled', 'settled']);
  expect(asked).toEqual(['deliveries_settle']);
});

it('writes outcomes individually if PostgreSQL rejects the batch, so that one doesn’t affect the others', async () => {
  const good = outcome({ settlement: failure });
  const bad = outcome({ settlement: failure });
  const refusing: Answer = (ids, name) => (ids.includes(bad.id) ? failing('22P05') : all('settled'))(ids, name);
  const { settler } = settlerOn(refusing);
  expect(await settled(settler, good, bad)).toEqual(['settled', 'unrecorded']);
  expect(errors).toHaveBeenCalledTimes(1);
  expect(errors).toHaveBeenCalledWith(expect.stringMatching(`delivery ${bad.id.split(' ')[1]}, attempt 1, .*22P05`));
});

it('retries an outcome after a temporary error such as a lock timeout', async () => {
  const { settler, asked } = settlerOn(failing('55P03'), failing('40001'), all('settled'));
  expect(await settled(settler, outcome({ settlement: failure }))).toEqual(['settled']);
  expect(asked).toHaveLength(3);
});

it('retries a locked row until shortly before its lease ends', async () => {
  const { settler } = settlerOn(all('locked'), all('locked'), all('settled'));
  expect(await settled(settler, outcome({ settlement: failure }))).toEqual(['settled']);
  const { settler: late, asked } = settlerOn(all('locked'));
  expect(await settled(late, outcome({ settlement: failure, giveUpAt: performance.now() }))).toEqual(['unrecorded']);
  expect(asked).toHaveLength(1);
  expect(errors).toHaveBeenCalledWith(expect.stringContaining('its row stayed locked'));
});

it('leaves an outcome that waits for disk space to the usual rules if it is refused for another reason', async () => {
  const { settler } = settlerOn(failing('53100'), failing('22001'));
  expect(await settled(settler, outcome())).toEqual(['unrecorded']);
  expect(errors).toHaveBeenCalledWith(expect.stringContaining('could not be recorded (22001)'));
});

it('names each outcome that still waits for disk space when it closes', async () => {
  const { settler } = settlerOn(failing('53100'));
  const results = settled(settler, outcome(), outcome());
  settler.close();
  expect(await results).toEqual(['unrecorded', 'unrecorded']);
  expect(errors.mock.calls).toEqual(Array(2).fill([expect.stringContaining('could not be recorded (53100)')]));
});

it('retries a batch if PostgreSQL does not respond, except for outcomes whose lease is about to end', async () => {
  const { settler, asked } = settlerOn(failing('ECONNRESET'), all('settled'));
  const [patient, late] = [
    outcome({ settlement: failure }),
    outcome({ settlement: failure, giveUpAt: performance.now() }),
  ];
  expect(await settled(settler, patient, late)).toEqual(['settled', 'unrecorded']);
  expect(asked).toHaveLength(2);
  expect(errors).toHaveBeenCalledWith(expect.stringContaining('PostgreSQL does not respond'));
});

describe('a missing token after a write without a reply', () => {
  const wrote =
    (answer: boolean): Answer =>
    () => [{ wrote: answer }];

  it.each([
    ['settled', true, failure],
    ['lost', false, failure],
    ['settled', true, { status: 'succeeded' } as const],
  ])('is %s if the outcome was stored: %s', async (result, answer, settlement) => {
    const { settler, asked } = settlerOn(
      failing('ECONNRESET'),
      ...(settlement.status === 'succeeded' ? [() => [{ ids: [] }]] : []),
      all('gone'),
      wrote(answer),
    );
    expect(await settled(settler, outcome({ settlement }))).toEqual([result]);
    expect(asked.at(-1)).toBe('deliveries_wrote_before');
  });

  it('is checked again if that query gets no reply either', async () => {
    const { settler, asked } = settlerOn(failing('57P01'), all('gone'), failing('57P01'), all('gone'), wrote(true));
    expect(await settled(settler, outcome({ settlement: failure }))).toEqual(['settled']);
    expect(asked.filter((name) => name === 'deliveries_wrote_before')).toHaveLength(2);
  });

  it('is lost if the delivery no longer exists', async () => {
    const { settler } = settlerOn(failing('ECONNRESET'), all('gone'), () => []);
    expect(await settled(settler, outcome({ settlement: failure }))).toEqual(['lost']);
  });
});

it('gives up waiting outcomes when its connections are closed', async () => {
  const { settler } = settlerOn(failing('ECONNREFUSED'));
  settler.close();
  const write = jest.fn(() => Promise.reject(Object.assign(new Error('ended'), { code: 'ECONNREFUSED' })));
  const withHook = { write } as unknown as HookedWrite;
  const outcomes = [outcome({ settlement: failure }), outcome({ settlement: failure, withHook })];
  expect(await settled(settler, ...outcomes)).toEqual(['unrecorded', 'unrecorded']);
  expect(write).toHaveBeenCalledTimes(1);
});
