import { failed, postponed, retry } from 'nest-deliveries';
import { Dispatcher } from '../../libs/email/src/channel/dispatcher';
import { EmailHandlersChannel } from '../../libs/email/src/channel/email-handlers.channel';
import { EmailRates } from '../../libs/email/src/channel/email-rates';
import { SendErrorHook } from '../../libs/email/src/channel/send-error-hook';
import { SendSlots } from '../../libs/email/src/channel/send-slots';
import { SharedSlots } from '../../libs/email/src/channel/shared-slots';
import { UsedKeys } from '../../libs/email/src/channel/used-keys';
import { EarlyFailures } from '../../libs/email/src/breaker/early-failures';
import { resultOf } from '../../libs/email/src/answers/results';
import { RecipientTracker } from '../../libs/email/src/recipients/recipient-tracker';
import { TransportBreaker } from '../../libs/email/src/breaker/transport-breaker';

beforeEach(() => jest.useFakeTimers());
afterEach(() => jest.useRealTimers());

const mebibyte = 1_024 * 1_024;
const unused = undefined as never;

it('holds back only emails with attachments while 8 MiB are being sent', async () => {
  const slots = new SendSlots(new SharedSlots(20));
  const results = [8 * mebibyte - 1, 1, 1, 0].map((bytes) => slots.acquire({ queue: 'a', dueAt: 0 }, bytes, 10));
  jest.advanceTimersByTime(10);
  expect(await Promise.all(results)).toEqual(['at once', 'at once', undefined, 'at once']);
});

it('gives a free slot to the channel that has the fewest, and keeps the last one for a channel without any', async () => {
  const shared = new SharedSlots(5, 2);
  const [news, links] = [new SendSlots(shared), new SendSlots(shared)];
  const request = (slots: SendSlots) => [1, 2, 3, 4, 5, 6].map(() => slots.acquire({ queue: 'a', dueAt: 0 }, 0, 10));
  const requests = request(news);
  expect(news.inUse).toBe(4);
  requests.push(...request(links));
  expect([news.inUse, links.inUse]).toEqual([4, 1]);
  news.release(0);
  expect([news.inUse, links.inUse]).toEqual([3, 2]);
  links.release(0);
  expect([news.inUse, links.inUse]).toEqual([3, 2]);
  jest.advanceTimersByTime(10);
  await Promise.all(requests);
});

it('spaces out emails of 1 MiB or more by their size and the slowest recent send, for up to a minute', () => {
  const slots = new SendSlots(new SharedSlots(4));
  slots.recordDuration(40_000);
  slots.recordDuration(0);
  const delays = [0.999_999, 1, 4, 16, 8, 8].map((size) => slots.nextPostponeDelayMs(size * mebibyte));
  expect(delays).toEqual([undefined, 4_600, 13_600, 31_600, 49_600, 60_100]);
});

it.each([
  [2_000, 'succeeded', 2],
  [1_999, 'postponed', 1],
])('an email with %i ms left after waiting for a send of a second is %s', async (remainingMs, type, sendCount) => {
  const breaker = {
    postponeIfPaused: () => undefined,
    sendGuarded: async (_: unknown, send: () => Promise<{ outcome: unknown }>) => (await send()).outcome,
  };
  const breakers = { forTransport: () => breaker };
  const lateAnswers = { knownOutcome: () => undefined };
  const limits = { connections: 1, perSecond: undefined, relay: undefined };
  const rates = new EmailRates({ schema: 'deliveries' } as never, unused, limits, () => true);
  const dispatcher = new Dispatcher(
    breakers as never,
    lateAnswers as never,
    rates,
    limits,
    new RecipientTracker(unused, {}),
    new UsedKeys(unused),
    new SendErrorHook({ onSendError: undefined }),
    () => ['email'],
  );
  const send = jest.fn(() => new Promise((resolve) => setTimeout(resolve, 1_000, { outcome: { type: 'succeeded' } })));
  const endsAt = Date.now() + 1_000 + remainingMs;
  const attempt = { signal: new AbortController().signal, remaining: () => endsAt - Date.now() };
  const dispatch = (id: string) =>
    dispatcher.send(
      { id } as never,
      { send, attachmentBytes: 0, to: 'ada@example.com', recipients: ['ada@example.com'] } as never,
      attempt as never,
      unused,
    );

  const outcomes = Promise.all([dispatch('first'), dispatch('second')]);
  await jest.advanceTimersByTimeAsync(2_000);

  expect(await outcomes).toMatchObject([{ type: 'succeeded' }, { type }]);
  expect(send).toHaveBeenCalledTimes(sendCount);
});

it('postpones the email of a missing handler by a twentieth of its age, from half a second to 30 seconds', async () => {
  const channel = new EmailHandlersChannel([], unused, unused, unused);
  const send = (ageMs: number) => channel.send({ createdAt: new Date(Date.now() - ageMs) } as never, unused);
  expect(await Promise.all([0, 60_000, 3_600_000].map(send))).toEqual([500, 3_000, 30_000].map((ms) => postponed(ms)));
});

describe('a transport that is probed every 20 seconds', () => {
  function start() {
    const store = {
      isOnlyTransport: () => true,
      pause: jest.fn(),
      endForTrial: jest.fn(),
      remainingPauseMs: jest.fn(),
    };
    const obstacles = { report: jest.fn(), clear: jest.fn() };
    const queryForSend = jest.fn().mockResolvedValue([]);
    const early = new EarlyFailures({ queryForSend } as never, unused, []);
    const settings = { name: 'module', channels: ['email'], probeIntervalMs: 20_000, replyTimeoutMs: 10_000 } as const;
    const breaker = new TransportBreaker(undefined, store as never, obstacles as never, early, unused, settings);
    const refuse = (id: number, refused?: 'login') =>
      breaker.sendGuarded({ id: `${id}`, number: 1, to: `ada@${id}.example`, remaining: () => 0 }, () =>
        Promise.resolve({ ...resultOf({ outcome: failed(550), suspicion: { signature: '550' } }), refused }),
      );
    return {
      store,
      breaker,
      refuse,
      early,
      lookBacksMs: () => queryForSend.mock.calls.map((call) => call[2].lookBackMs),
    };
  }

  it('holds emails from the third refused domain on, and pauses for 2 seconds at the tenth refusal', async () => {
    const { store, refuse } = start();
    for (const [id, outcome] of [failed(550), failed(550), retry(550), ...Array(6).fill(postponed('30s'))].entries()) {
      expect(await refuse(id)).toEqual(outcome);
    }
    expect(store.pause).not.toHaveBeenCalled();
    await refuse(9);
    await jest.advanceTimersByTimeAsync(1_999);
    expect([store.pause.mock.calls.length, store.endForTrial.mock.calls.length]).toEqual([1, 0]);
    await jest.advanceTimersByTimeAsync(1);
    expect(store.endForTrial).toHaveBeenCalled();
  });

  it('retries failures since the last success, for up to a day, and those of an hour without one', async () => {
    const { early, lookBacksMs } = start();
    jest.advanceTimersByTime(1e8);
    await Promise.all([1e8 - 5, 0, undefined].map((successAt) => early.retry('module', '550', successAt, new Set())));
    expect(lookBacksMs()).toEqual([5, 86_400_000, 3_600_000]);
  });

  it('keeps a refused trial from the transport for 30 seconds, but postpones it for only 5', async () => {
    const { refuse, store } = start();
    await refuse(0, 'login');
    expect(await Promise.all([refuse(1, 'login'), refuse(2, 'login')])).toEqual([postponed('5s'), postponed('5s')]);
    const pauseCounts: number[] = [];
    for (const waitMs of [0, 29_999, 1]) {
      await jest.advanceTimersByTimeAsync(waitMs);
      expect(await refuse(1, 'login')).toEqual(postponed('5s'));
      pauseCounts.push(store.pause.mock.calls.length);
    }
    expect(pauseCounts).toEqual([2, 2, 3]);
  });

  it('lets each refused trial give way once, however late it returns', async () => {
    const { refuse, store } = start();
    for (const id of [0, 1, 2]) await refuse(id, 'login');
    await jest.advanceTimersByTimeAsync(40_000);
    const pauseCounts: number[] = [];
    for (const id of [1, 2, 1, 2, 2]) {
      await refuse(id, 'login');
      pauseCounts.push(store.pause.mock.calls.length);
    }
    expect(pauseCounts).toEqual([3, 3, 4, 4, 5]);
  });

  it('brings paused emails back at the next probe or in 5 seconds, 20 ms apart, and within 10 minutes', async () => {
    const { store, breaker } = start();
    store.remainingPauseMs.mockResolvedValueOnce(41_000).mockResolvedValue(60_000);
    const outcomes = await Promise.all([1, 2, 3].map(() => breaker.postponeIfPaused('email')));
    expect([...outcomes, breaker.postpone(1e9)]).toEqual([1_020, 5_000, 5_020, 600_000].map((ms) => postponed(ms)));
  });
});

it('goes on to the next early failure if one cannot be retried, and leaves that one to the next probe', async () => {
  const seam = { queryForSend: jest.fn().mockResolvedValue([{ id: 'first' }, { id: 'second' }]) };
  const operations = { retry: jest.fn().mockRejectedValueOnce(new Error('timeout')).mockResolvedValue(undefined) };
  const retriedIds = new Set<string>();
  await new EarlyFailures(seam as never, operations as never, []).retry('module', '550', undefined, retriedIds);
  expect([...retriedIds]).toEqual(['second']);
});
