import { EmailHealthIndicator } from '../../libs/email/src/breaker/email-health';
import { relayVerifier } from '../../libs/email/src/smtp/verify-relay';
import { stopClock } from '../support/waits';

beforeEach(stopClock);
afterEach(() => jest.useRealTimers());

const indicatorOf = (verify: () => Promise<unknown>) =>
  new EmailHealthIndicator(relayVerifier({ verify } as never, {}));

it('the health check reports the last state of the relay for 30 seconds, and then verifies it again', async () => {
  const verify = jest.fn().mockResolvedValue(true);
  const indicator = indicatorOf(verify);
  await indicator.check();
  verify.mockRejectedValue({ code: 'ECONNREFUSED' });
  jest.advanceTimersByTime(29_999);
  expect((await indicator.check()).email.status).toBe('up');
  jest.advanceTimersByTime(1);
  expect((await indicator.check()).email.status).toBe('degraded');
});

it('the health check waits 15 seconds for a relay that does not answer', async () => {
  const report = jest.fn();
  const silentRelay = indicatorOf(() => new Promise(() => undefined));
  void silentRelay.check().then(report);
  await jest.advanceTimersByTimeAsync(14_999);
  expect(report).not.toHaveBeenCalled();
  await jest.advanceTimersByTimeAsync(1);
  expect(report).toHaveBeenCalledWith({
    email: { status: 'degraded', relay: 'cannot be used (no answer within 15000 ms)' },
  });
});
