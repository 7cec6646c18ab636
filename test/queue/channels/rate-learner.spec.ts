import { RateLearner } from '../../../libs/queue/src/channels/rates/rate-learner';

const hourMs = 3_600_000;
const createLearner = () => new RateLearner({} as never);

beforeEach(() => jest.useFakeTimers());
afterEach(() => jest.useRealTimers());

it('keeps the order of requests that begin within one tick of the clock', () => {
  const learner = createLearner();

  const [first, second, third] = [learner.startTime(), learner.startTime(), learner.startTime()];

  expect(second).toBeGreaterThan(first);
  expect(third).toBeGreaterThan(second);
});

it('starts no request in the future after a test has advanced its fake timers', () => {
  const learner = createLearner();
  jest.advanceTimersByTime(24 * hourMs);
  learner.startTime();
  jest.useRealTimers();

  expect(learner.startTime()).toBeLessThanOrEqual(performance.now());
});
