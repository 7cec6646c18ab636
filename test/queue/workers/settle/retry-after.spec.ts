import { failed, retry, succeeded } from 'nest-deliveries';
import { OutboundHttp, outcomeOf } from 'nest-deliveries/outbound-http';
import { enqueue } from '../../../support/channels/enqueue';
import { until } from '../../../support/until';
import { attemptsOf, makeDue, rowsOf } from '../../../support/database/rows';
import { scriptedChannel, type ScriptedChannel } from '../../../support/channels/scripted-channel';
import { type Receiver, startReceiver } from '../../../support/servers/raw-receiver';
import { type DeliveriesApp, startDeliveriesApp } from '../../../support/deliveries-app';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';

// This must not happen: an invalid Retry-After becomes NaN, and the receiver is called again at once.

/** Without a valid Retry-After, the first delay is between a tenth of this and all of it. In ms; polls run every 50 ms. */
const first = 2_000;
const floor = first / 10;
/** Tolerance for dates in ms, for busy machines. */
const slack = 500;

const days = ['Sun', 'Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat'] as const;
const weekdays = ['Sunday', 'Monday', 'Tuesday', 'Wednesday', 'Thursday', 'Friday', 'Saturday'] as const;
const months = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'] as const;
const two = (number: number): string => String(number).padStart(2, '0');
const clock = (at: Date): string => `${two(at.getUTCHours())}:${two(at.getUTCMinutes())}:${two(at.getUTCSeconds())}`;

/** The three date formats of RFC 9110, section 5.6.7. */
const dateForms: Record<string, (at: Date) => string> = {
  'an IMF-fixdate': (at) => at.toUTCString(),
  'an RFC 850 date': (at) =>
    `${weekdays[at.getUTCDay()]!}, ${two(at.getUTCDate())}-${months[at.getUTCMonth()]!}-${two(at.getUTCFullYear() % 100)} ${clock(at)} GMT`,
  'an asctime date': (at) =>
    `${days[at.getUTCDay()]!} ${months[at.getUTCMonth()]!} ${String(at.getUTCDate()).padStart(2)} ${clock(at)} ${at.getUTCFullYear()}`,
};

/** Headers that are invalid or ask for less than the backoff. */
const noRequest: Record<string, readonly string[]> = {
  'a date in the past': ['Sun, 06 Nov 1994 08:49:37 GMT'],
  'not a date': ['Wed, 99 Foo 2026'],
  'an empty value': [''],
  'a word': ['soon'],
  'two lines': ['6', '7'],
  'a negative number': ['-6'],
  zero: ['0'],
};

let database: TestDatabase;
let receiver: Receiver;
let http: OutboundHttp;
let app: DeliveriesApp;
let channel: ScriptedChannel;
const RealDate = Date;
/**
 * The real time in ms since 1970, even while a test fakes `Date`. PostgreSQL on this machine uses the same clock. A
 * time based on the start of the process (`performance.timeOrigin`) would be wrong after the machine's clock is set.
 */
const now = (): number => RealDate.now();

/** The headers sent in response to the first attempt, by delivery number. */
let asked: (() => readonly string[])[];
/** Times at which the receiver was called, by delivery number, in ms since 1970. */
let called: number[][];

beforeEach(async () => {
  called = [];
  database = await createTestDatabase();
  receiver = await startReceiver(({ socket, received }) => {
    const n = Number(/^POST \/(\d+) /.exec(received)![1]);
    (called[n] ??= []).push(now());
    const again = called[n].length > 1;
    const lines = again ? [] : asked[n]!().map((value) => `retry-after: ${value}\r\n`);
    const status = again ? '204 No Content' : '429 Too Many Requests';
    socket.end(`HTTP/1.1 ${status}\r\n${lines.join('')}content-length: 0\r\nconnection: close\r\n\r\n`);
  });
  http = new OutboundHttp({ testMode: true });
});

/** Starts the application with a channel with this backoff. */
async function start(bounds: { first: number; max: number }): Promise<void> {
  channel = scriptedChannel({ name: 'http', maxAge: '1d', retry: bounds, concurrency: 20 });
  channel.on('post', async ({ payload }, { signal }) => {
    const outcome = outcomeOf(await http.post(`${receiver.origin}/${payload.n}`, { body: '{}', signal }));
    if (outcome.type === 'succeeded') return succeeded();
    return outcome.type === 'failed' ? failed(outcome.kind) : retry(outcome.kind, outcome);
  });
  app = await startDeliveriesApp(database.url, [channel.type], { sendTimeout: '10s', lease: '60s' });
}

afterEach(async () => {
  jest.useRealTimers();
  await app.close();
  http.close();
  receiver.close();
  await database.drop();
});

/** Records one delivery per entry of `asked` and waits until each has been attempted once. */
async function refused(): Promise<string[]> {
  const ids = await enqueue(
    app,
    channel,
    asked.map((_, n) => ({ script: 'post', n })),
  );
  app.workers.wake();
  await until('all were refused once', async () => (await attemptsOf(database, ...ids)).length === ids.length);
  return ids;
}

const untilAllArrived = (ids: readonly string[]): Promise<unknown> =>
  until('all have arrived', async () => (await rowsOf(database, ids)).every(({ status }) => status === 'succeeded'));

it('waits until the date in Retry-After, in all three date formats, even if the local clock is an hour fast', async () => {
  await start({ first: 100, max: 5_000 });
  const dates: number[] = [];
  asked = Object.values(dateForms).map((form, n) => () => {
    // HTTP dates have whole seconds.
    dates[n] = Math.ceil(now() / 1_000) * 1_000 + 600_000;
    return [form(new Date(dates[n]))];
  });
  jest.useFakeTimers({ now: Date.now() + 3_600_000, advanceTimers: true, doNotFake: [...everythingButDate] });
  const began = now();
  const ids = await refused();
  const shown = await Promise.all(ids.map((id) => app.operations.show(id)));
  for (const [n, { status, dueAt }] of shown.entries()) {
    expect(status).toBe('pending');
    // The process estimates the database's clock from its last claim, with an error of up to the claim's duration, and the delay is added
    // when the outcome is written, slightly later.
    expect(Math.abs(dueAt.getTime() - dates[n]!)).toBeLessThan(slack + now() - began);
  }
  for (const id of ids) await makeDue(database, id);
  await untilAllArrived(ids);
  expect(called.map((times) => times.length)).toEqual([2, 2, 2]);
});

it('uses its own backoff if Retry-After is missing or invalid', async () => {
  await start({ first, max: 5_000 });
  asked = Object.values(noRequest).map((lines) => () => lines);
  const ids = await refused();
  await untilAllArrived(ids);
  for (const [n, name] of Object.keys(noRequest).entries()) {
    const [before, after] = called[n]!;
    // Not before the minimum delay. The receiver recorded the first call slightly before the attempt was settled.
    expect({ name, kept: after! - before! >= floor - 1, twice: called[n]!.length }).toEqual({
      name,
      kept: true,
      twice: 2,
    });
  }
});

it('shows operators a next attempt within the bounds of that backoff', async () => {
  const hour = 3_600_000;
  await start({ first: hour, max: hour });
  asked = Object.values(noRequest).map((lines) => () => lines);
  const ids = await refused();
  for (const [n, name] of Object.keys(noRequest).entries()) {
    const { status, dueAt, attemptRows } = await app.operations.show(ids[n]!);
    const wait = dueAt.getTime() - attemptRows[0]!.endedAt.getTime();
    expect({ name, status, inBounds: wait >= hour / 10 - 50 && wait <= hour + 50 }).toEqual({
      name,
      status: 'pending',
      inBounds: true,
    });
  }
});

/** Everything that Jest can fake except `Date`. */
const everythingButDate = [
  'hrtime',
  'nextTick',
  'performance',
  'queueMicrotask',
  'setImmediate',
  'clearImmediate',
  'setInterval',
  'clearInterval',
  'setTimeout',
  'clearTimeout',
] as const;
