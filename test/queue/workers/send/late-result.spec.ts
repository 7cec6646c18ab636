import type { Channel } from '../../../../libs/queue/src/channels/registry/channel-registry';
import type { Claim } from '../../../../libs/queue/src/core/delivery/row';
import { Call } from '../../../../libs/queue/src/workers/send/call';
import type { LeaseServices } from '../../../../libs/queue/src/workers/send/call-lease';
import { send } from '../../../../libs/queue/src/workers/send/send';
import { Shutdown } from '../../../../libs/queue/src/workers/send/shutdown';

afterEach(() => jest.useRealTimers());

it('stops waiting for a channel that ignores its signal a second before the lease ends, to store the outcome', async () => {
  jest.useFakeTimers();
  const instance = { deliveries: () => [], send: () => new Promise<never>(() => undefined) };
  const channel = { name: 'mail', instance, lease: 6_000, sendTimeout: 100 } as unknown as Channel;
  const claim = { attempt: 1, askedAt: performance.now(), delivery: {} } as Claim;
  const call = new Call(channel, claim, undefined, {} as LeaseServices);
  const ended = send(call, 100, new Shutdown()).then(({ outcome }) => ({ outcome, leftMs: call.lease.left() }));
  await jest.advanceTimersByTimeAsync(6_000);
  expect(await ended).toMatchObject({ outcome: { type: 'retry', kind: 'timeout' }, leftMs: 1_000 });
});
