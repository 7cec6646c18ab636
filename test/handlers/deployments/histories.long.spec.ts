// @starts-first
import { useSetUps } from './support/play';

const firstSeed = Number(process.env.TEST_SEED ?? 1);

describe('deployments change nothing but the time', () => {
  const differencesOf = useSetUps();

  it.each(Array.from({ length: 40 }, (_, nth) => firstSeed + nth))('seed %d', async (seed) => {
    expect(await differencesOf(seed)).toEqual([]);
  });
});
