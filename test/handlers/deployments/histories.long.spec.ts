// @starts-first
import { useSetUps } from './support/play';

const firstSeed = Number(process.env.TEST_SEED ?? 1);

describe('deployments change nothing but the time', () => {
  const differencesOf = useSetUps();

  it.each(Array.from({ length: 100 }, (_, nth) => firstSeed + nth))('seed %d', async (seed) => {
    expect(await differencesOf(seed)).toEqual([]);
  });
});

describe('the histories find the known faults of 1.1.0', () => {
  const differencesOf = useSetUps('1.1.0');

  it('a returning worker sends reminders that were called off', async () => {
    expect(await differencesOf(1)).toContainEqual(expect.stringMatching(/^deployed: .* called off in time/));
  });

  it('an older event wins after a rollback', async () => {
    // This history waits until version 1 has handled the newer event. Without that, version 2 may start in time to keep the order.
    expect(await differencesOf(12)).toContainEqual(expect.stringMatching(/^catalog/));
  });
});
