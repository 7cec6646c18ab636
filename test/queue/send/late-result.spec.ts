import { type SendLease, send, Shutdown } from '../../../libs/queue/src/send/send';

afterEach(() => jest.useRealTimers());

it('stops waiting for a channel that ignores its signal a second before the lease ends, to store the outcome', async () => {
  jest.useFakeTimers();
  const lease = {
    claim: { attempt: 1, delivery: { traceparent: null } },
    left: () => 6_000 - performance.now(),
    keep: jest.fn(),
    release: jest.fn(),
    reportLate: jest.fn(),
  };
  const channel = { deliveries: () => [], send: () => new Promise<never>(() => undefined) };
  const sent = send(channel, lease as unknown as SendLease, 100, new Shutdown());
  const ended = sent.then(({ outcome }) => ({ outcome, leftMs: lease.left() }));
  await jest.advanceTimersByTimeAsync(6_000);
  expect(await ended).toMatchObject({ outcome: { type: 'retry', kind: 'timeout' }, leftMs: 1_000 });
});
